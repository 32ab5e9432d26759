// Arguments select any guides by name: `guides.test.ts backups dns`.
import { allGuides, isAboutDatabases, isAboutStorage, testGuides } from "../fixtures/guides.ts";

const names = process.argv.slice(2);

const isSelected = (page: string) =>
  names.length === 0
    ? !isAboutStorage(page) && !isAboutDatabases(page)
    : names.some((name) => page.endsWith(`/${name}.md`));

await testGuides(import.meta.url, allGuides.filter(isSelected));
