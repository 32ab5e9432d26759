import { allGuides, isAboutDatabases, testGuides } from "../fixtures/guides.ts";

await testGuides(import.meta.url, allGuides.filter(isAboutDatabases));
