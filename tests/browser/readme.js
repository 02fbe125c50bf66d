// Renews the picture of the README from the store of the tests: `cargo xtask browser readme`.
import { fileURLToPath } from "node:url";
import { test } from "node:test";
import { launch, logIn, tab } from "./chromium.js";
import { ROOT_KEY, server } from "./servers.js";
import { fill } from "./shop.js";

test("the picture is saved", async (t) => {
  const [shop, browser] = await Promise.all([server(t), launch()]);
  await fill(shop);
  const page = await tab(t, browser, { viewport: { width: 1440, height: 990 } });
  t.after(browser.stop);
  await logIn(page, `${shop.url}/ui`, ROOT_KEY);
  await page.evaluate(() => document.fonts.ready.then(() => {}));
  await page.screenshot({ path: fileURLToPath(new URL("../../docs/dashboard.png", import.meta.url)) });
});
