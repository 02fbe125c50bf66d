// Shows each page empty and full, light and dark, on a phone and at a desk, and saves its picture.
import assert from "node:assert/strict";
import { dirname, join } from "node:path";
import { after, test } from "node:test";
import { DESK, inspect, launch, logIn, PHONE, tab } from "./chromium.js";
import { leasehold, ROOT_KEY, server, start } from "./servers.js";
import { BUDGET, fill, QUOTA } from "./shop.js";

const browser = await launch();
after(browser.stop);

const LISTS = "executions tasks flows actors schedules approvals errors lanes workers limits bulk system access submit";
const ALWAYS = { overview: "", ...Object.fromEntries(LISTS.split(" ").map((name) => [name, `/${name}`])) };

// A page takes seconds to check, so only `cargo xtask browser pages.test.js` tries every store, colour and size.
const IS_SAMPLE = !process.env.LEASEHOLD_TEST_FULL_SIZE;
const SIZES = IS_SAMPLE ? { light: [DESK] } : { light: [DESK, PHONE], dark: [DESK, PHONE] };

/** Returns the faults of the open page at the given sizes. */
async function faultsAt(page, name, sizes = [DESK, PHONE]) {
  const faults = [];
  for (const size of sizes) {
    await page.setViewportSize(size);
    const found = await inspect(page, join(process.env.PICTURES, `${name}-${size.width}.png`));
    faults.push(...found.map((fault) => `${name} at ${size.width} px: ${fault}`));
  }
  return faults;
}

/** The server itself serves the light pages. `leasehold dashboard` serves the dark ones, under another prefix. */
async function show(t, { url }, store, pages) {
  const env = { LEASEHOLD_URL: url, LEASEHOLD_TOKEN: ROOT_KEY };
  const address = /http:\S+\/ops\/work/;
  const remote = await leasehold(t, ["dashboard", "--port", "0", "--prefix", "/ops/work"], { env, address });
  const faults = [];
  for (const [colorScheme, sizes] of Object.entries(SIZES)) {
    const base = colorScheme === "light" ? `${url}/ui` : remote;
    const page = await tab(t, browser, { colorScheme });
    if (base !== remote) await logIn(page, base, ROOT_KEY);
    page.faults.length = 0;
    for (const [name, path] of Object.entries(pages)) {
      assert.equal((await page.goto(base + path)).status(), 200, base + path);
      if (name === "executions" && store === "full") await page.getByRole("checkbox").nth(1).check();
      if (name === "flows") await page.locator(".switch summary").click();
      faults.push(...(await faultsAt(page, `${name}-${store}-${colorScheme}`, sizes)));
    }
    // A live page would go on asking.
    await page.goto("about:blank");
  }
  assert.deepEqual(faults, []);
}

test("the pages of an empty store have no fault", { skip: IS_SAMPLE }, async (t) => {
  await show(t, await server(t), "empty", ALWAYS);
});

test("the pages of a full store have no fault", async (t) => {
  const shop = await server(t);
  const ids = await fill(shop);
  await show(t, shop, "full", {
    ...ALWAYS,
    execution: `/executions/${ids.refund}`,
    "execution-failed": `/executions/${ids.shipping}`,
    "execution-output": `/executions/${ids.answer}?tab=output`,
    flow: `/flows/${ids.flow}`,
    schedule: "/schedule?in=default&name=shop%3Astock",
    task: "/submit?task=mail.send&of=default&lane=mail",
    actor: "/actor?name=cart&key=ann",
    "actor-edit": "/actor/edit?name=cart&key=ann",
    "actor-send": "/actor/send?name=cart&key=ann",
    audit: "/access/audit",
    lane: "/lane?name=media",
    budget: `/budgets/${BUDGET}`,
    quota: `/quotas/${QUOTA}`,
    "bulk-job": `/bulk/${ids.bulk}`,
    "replay-all": "/matches/replay?state=failed&kind=mail.send",
  });
});

test("the login has no fault", async (t) => {
  const { url } = await server(t);
  for (const colorScheme of ["light", "dark"]) {
    const page = await tab(t, browser, { colorScheme });
    await page.goto(`${url}/ui`);
    await page.locator("input[type=password]").waitFor();
    assert.deepEqual(await faultsAt(page, `login-${colorScheme}`), []);
  }
});

test("a program's own application serves the pages under its prefix", async (t) => {
  const base = await start(t, join(dirname(process.env.LEASEHOLD_BINARY), "examples/dashboard"), ["0"]);
  const page = await tab(t, browser);
  await page.goto(base);
  await page.getByRole("link", { name: "Executions" }).first().click();
  await page.waitForURL(`${base}/executions*`);
  assert.deepEqual(await faultsAt(page, "embedded"), []);
});
