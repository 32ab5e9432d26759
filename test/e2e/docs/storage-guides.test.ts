import { allGuides, isAboutStorage, testGuides } from "../fixtures/guides.ts";

await testGuides(import.meta.url, allGuides.filter(isAboutStorage));
