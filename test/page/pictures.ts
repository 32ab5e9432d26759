import { mkdirSync } from "node:fs";
import { openBrowser } from "./browser.ts";
import { manyUnits, showCluster } from "./shown-cluster.ts";

// Pictures of the page with a hundred machines and three thousand units: `node test/page/pictures.ts FOLDER`.

const [folder = "pictures"] = process.argv.slice(2);
const MACHINES = 100;
mkdirSync(folder, { recursive: true });
const [browser, cluster] = await Promise.all([openBrowser(), showCluster(MACHINES)]);

try {
  await cluster.start(manyUnits);
  await browser.open(await cluster.addressFor("operate"));
  await browser.until(`document.querySelector("h1")?.textContent`, 60_000);

  const sizes = {
    desktop: { width: 1280, height: 900 },
    phone: { width: 360, height: 740 },
  };

  const take = async (name: string, place: string): Promise<void> => {
    for (const [size, shape] of Object.entries(sizes)) {
      for (const isDark of [false, true]) {
        await browser.look({ ...shape, isDark });
        await browser.run(`location.hash = ${JSON.stringify(`#/${place}`)}`);
        await new Promise((resolve) => setTimeout(resolve, 600));
        await browser.picture(`${folder}/${name}-${size}-${isDark ? "dark" : "light"}.png`);
      }
    }
  };

  await take("well", "overview");
  const home = cluster.home("app-redis.service") ?? "";
  cluster.machines[cluster.home("mail@7.service") ?? ""]?.become("mail@7.service", "failed");

  const back = cluster.cutOff(home);
  await take("outage", "overview");
  await new Promise((resolve) => setTimeout(resolve, 8_000));
  await take("over", "overview");
  for (const place of ["units", "machines", "volumes", "events"]) await take(place, place);
  await take("unit", "unit/app-redis.service");
  await take("machine", `machine/${cluster.home("web@1.service")}`);
  await browser.run(`location.hash = "#/unit/app-redis.service"`);

  await browser.until(
    `[...document.querySelectorAll("button")].find((one) => one.textContent === "Move")?.click() ?? true`,
  );
  await browser.picture(`${folder}/dialog.png`);
  back();
} finally {
  await browser.close();
  await cluster.end();
}
