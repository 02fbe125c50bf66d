// Tries the site that `cargo xtask docs --check` has built: its search, its tabs and its layout.
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";
import { DESK, launch, PHONE, tab } from "./chromium.js";
import { start } from "./servers.js";

const { SITE, PICTURES } = process.env;

/** The words that users of other systems search for, and the page that must come first. */
const SEARCHES = {
  workflow: "steps",
  saga: "recipes/saga",
  "rate limit": "budgets",
  "dead letter": "recipes/dead-letters",
  cron: "schedules",
  "unique job": "keys",
  webhook: "recipes/webhook",
  "virtual object": "durable-actors",
  "continue as new": "steps",
};

/** The page of `Steps` in each reference, and the anchor of its method `spawn`. */
const REFERENCES = {
  python: ["leasehold.html", "Steps.spawn"],
  typescript: ["interfaces/index.Steps.html", "spawn"],
  rust: ["leasehold/steps/struct.Steps.html", "method.spawn"],
};

const server = ["-u", "-m", "http.server", "0", "--bind", "127.0.0.1", "--directory", SITE];
const baseURL = await start({ after }, "python3", server, { address: /http:[^)]+/ });
const browser = await launch();
after(browser.stop);

async function open(t, path, viewport = DESK) {
  const page = await tab(t, browser, { baseURL, viewport, reducedMotion: "reduce" });
  await page.goto(path);
  return page;
}

const picture = (page, name) => page.screenshot({ path: join(PICTURES, "site", `${name}.png`) });
const overflows = (page) => page.locator("html").evaluate((html) => html.scrollWidth > html.clientWidth);

for (const [width, viewport] of Object.entries({ wide: DESK, narrow: PHONE })) {
  test(`the search finds the right page first, ${width}`, async (t) => {
    const page = await open(t, "/", viewport);
    await picture(page, `home-${width}`);
    await page.locator(".md-search__button:visible, .md-header__button[for=__search]:visible").click();
    const field = page.getByRole("combobox");
    const first = page.getByRole("option").first();
    const found = {};
    for (const words of Object.keys(SEARCHES)) {
      // The results of the last search must not count for this one.
      await field.clear();
      await first.waitFor({ state: "hidden" });
      await field.fill(words);
      found[words] = new URL(await first.getAttribute("href")).pathname.replace(/^\/docs\/|\.html$/g, "");
    }
    await picture(page, `search-${width}`);
    assert.deepEqual(found, SEARCHES);
    await first.click();
    await page.waitForURL(/steps\.html#continue-as-new$/);
    assert.deepEqual(page.faults, []);
  });

  test(`a chosen language holds for the whole page and the next, ${width}`, async (t) => {
    const page = await open(t, "docs/tutorial.html", viewport);
    const sets = page.locator(".tabbed-set", { has: page.locator("label", { hasText: "Rust" }) });
    const shows = (set, lexer) => set.locator(`.language-${lexer}`).first().waitFor();
    assert.ok((await sets.count()) > 1);
    for (const [label, lexer] of Object.entries({ TypeScript: "ts", Python: "python", Rust: "rust" })) {
      await sets.first().locator("label", { hasText: label }).click();
      await shows(sets.filter({ has: page.locator(`.language-${lexer}`) }).last(), lexer);
    }
    await page.goto("docs/steps.html");
    await shows(sets.first(), "rust");
    assert.equal(await sets.locator(".language-python:visible, .language-ts:visible").count(), 0);
    await picture(page, `tabs-${width}`);
  });
}

test("each page of the navigation fits a phone, and loads nothing from another host", async (t) => {
  const page = await open(t, "/", PHONE);
  const links = await page.locator(".md-nav--primary a[href$='.html']").evaluateAll((all) => all.map((a) => a.href));
  assert.ok(links.length > 50);
  await page.addStyleTag({ content: "h1 { width: 400px }" });
  assert.ok(await overflows(page), "the theme hides an overflow from this test");
  const faults = [];
  for (const link of new Set(links)) {
    await page.goto(link);
    if (await overflows(page)) page.faults.push("it scrolls sideways");
    const paragraphs = await page.locator("article p").evaluateAll((all) => all.map((p) => p.innerHTML));
    page.faults.push(...paragraphs.filter((text) => /^(\||```|===|[-*] )/m.test(text)).map((text) => `raw: ${text}`));
    faults.push(...page.faults.splice(0).map((fault) => `${link}: ${fault}`));
  }
  assert.deepEqual(faults, []);
});

for (const [language, [path, anchor]] of Object.entries(REFERENCES)) {
  test(`the reference of ${language} has a method`, { skip: !existsSync(join(SITE, "api")) }, async (t) => {
    const page = await open(t, `api/${language}/${path}`);
    assert.deepEqual(page.faults, []);
    await page.locator(`[id="${anchor}"]`).evaluate((method) => method.scrollIntoView({ behavior: "instant" }));
    await picture(page, `api-${language}`);
  });
}
