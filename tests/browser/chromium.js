// Starts Chromium, and judges the page that it shows.
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import axe from "axe-core";
import { chromium } from "playwright-core";
import { PATIENCE_MS } from "./servers.js";

export const PHONE = { width: 360, height: 740 };
export const DESK = { width: 1440, height: 900 };

const FLAGS = [
  "--disable-gpu",
  "--disable-quic",
  "--no-first-run",
  "--disable-background-networking",
  "--disable-component-update",
  "--disable-sync",
];

/** Starts the browser with a new profile. `stop` ends it. */
export async function launch() {
  const { CHROMIUM: executablePath, CHROMIUM_LIBRARIES: libraries } = process.env;
  if (!executablePath) throw new Error("Set CHROMIUM; `cargo xtask browser` does");
  const folder = mkdtempSync(join(tmpdir(), "leasehold-browser-"));
  const env = { ...process.env };
  if (libraries) {
    // A Chromium that is only unpacked has its fonts beside it.
    const fonts = `<dir>${join(dirname(executablePath), "../../share/fonts")}</dir><dir>/usr/share/fonts</dir>`;
    const mono = "<alias><family>monospace</family><prefer><family>DejaVu Sans Mono</family></prefer></alias>";
    writeFileSync(join(folder, "fonts.conf"), `<fontconfig>${fonts}${mono}<cachedir>${folder}</cachedir></fontconfig>`);
    Object.assign(env, { LD_LIBRARY_PATH: libraries, FONTCONFIG_FILE: join(folder, "fonts.conf") });
  }
  const chromiumSandbox = process.getuid() !== 0;
  const browser = await chromium.launch({ executablePath, args: FLAGS, env, chromiumSandbox });
  return Object.assign(browser, { stop: () => browser.close().then(() => rmSync(folder, { recursive: true })) });
}

/** Opens a tab without cookies. Its `faults` are the errors of its console and scripts, and requests to other hosts. */
export async function tab(t, browser, options) {
  const context = await browser.newContext({ viewport: DESK, locale: "en-GB", timezoneId: "UTC", ...options });
  // A close that meets a navigation may never be answered. The end of the browser closes the rest.
  t.after(() => Promise.race([context.close(), pause(5000, null, { ref: false })]));
  context.setDefaultTimeout(PATIENCE_MS);
  const page = Object.assign(await context.newPage(), { faults: [] });
  // Chromium reports a violation of the CSP as an error of the console.
  page.on("console", (message) => message.type() === "error" && page.faults.push(message.text()));
  page.on("pageerror", (error) => page.faults.push(String(error)));
  page.on("request", (request) => {
    if (!/^(http:\/\/(127\.0\.0\.1|localhost):|data:)/.test(request.url())) page.faults.push(request.url());
  });
  return page;
}

/** Logs in at the dashboard with this address, and returns once the overview is there. */
export async function logIn(page, dashboard, key) {
  await page.goto(dashboard);
  await page.locator("input[type=password]").fill(key);
  await page.keyboard.press("Enter");
  await page.getByRole("link", { name: "Executions" }).first().waitFor({ state: "attached" });
}

/** Saves a picture of the whole page, and returns all that is wrong with it. */
export async function inspect(page, picture) {
  // A state that has just changed fades in, and has too little contrast until then.
  await page.emulateMedia({ reducedMotion: "reduce" });
  await page.evaluate(() => {
    for (const one of document.querySelectorAll(".mark, .pill")) one.getAnimations().forEach((fade) => fade.finish());
  });
  await page.evaluate(() => document.fonts.ready.then(() => {}));
  mkdirSync(dirname(picture), { recursive: true });
  // Hiding the caret would add a style, which the CSP forbids.
  await page.screenshot({ path: picture, fullPage: true, caret: "initial" });
  const faults = page.faults.splice(0);
  if (!(await page.getByRole("heading", { level: 1 }).isVisible())) faults.push("it shows no title");
  const spare = await page.evaluate(() => document.documentElement.scrollWidth - document.documentElement.clientWidth);
  if (spare > 0) faults.push(`it scrolls sideways by ${spare} px`);
  if (!(await page.evaluate(() => "axe" in window))) await page.evaluate(axe.source);
  const { violations } = await page.evaluate(() => window.axe.run({ resultTypes: ["violations"], preload: false }));
  for (const { id, impact, nodes } of violations) {
    const [{ html, failureSummary }] = nodes;
    if (/serious|critical/.test(impact)) faults.push(`${id} ×${nodes.length}: ${html.slice(0, 160)} ${failureSummary}`);
  }
  return faults;
}
