// A click changes only what its user saw, although the executions have changed since the page was shown.
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { Permanent, Wait } from "../../sdks/typescript/dist/index.js";
import { launch, logIn, tab } from "./chromium.js";
import { ROOT_KEY, server, until } from "./servers.js";

const browser = await launch();
after(browser.stop);

async function visit(t, { url }, path) {
  const page = await tab(t, browser);
  await logIn(page, `${url}/ui`, ROOT_KEY);
  await page.goto(`${url}/ui${path}`);
  page.button = (name, within = "#page") => page.locator(`${within} .button`, { hasText: name }).first();
  return page;
}

test("Back does not move the selection to other rows", async (t) => {
  const shop = await server(t);
  const submit = async (count) => {
    for (let n = 0; n < count; n++) await shop.client.submit("report", n);
    await shop.advance(10, []);
  };
  await submit(60);
  const page = await visit(t, shop, "/executions");
  const ticked = () => page.locator(".choice:checked").evaluateAll((all) => all.map((box) => box.value));
  const first = () => page.locator(".choice").first().getAttribute("value");
  for (const row of [0, 1, 2]) await page.locator(".choice").nth(row).check();
  const chosen = await ticked();

  await page.getByRole("link", { name: "Older" }).click();
  await until("the older rows are shown", async () => (await first()) !== chosen[0]);
  await submit(2);
  await page.goBack();
  await page.getByRole("link", { name: "Older" }).waitFor();
  const strangers = (await ticked()).filter((id) => !chosen.includes(id));
  assert.deepEqual(strangers, []);
});

for (const place of ["its own page", "a list"]) {
  test(`a stale Replay on ${place} does not charge again`, async (t) => {
    const shop = await server(t);
    const effects = [];
    const order = async (_order, steps) => {
      await steps.run("charge", () => effects.push("charge"));
      await steps.run("ship", () => {
        if (effects.push("ship") === 2) throw new Permanent("no courier");
      });
    };
    await shop.worker("orders").on("order", order).start();
    const run = await shop.client.submit("order", 1);
    assert.equal(await run.wait(), "failed");

    const page = await visit(t, shop, place === "a list" ? "/executions" : `/executions/${encodeURIComponent(run.id)}`);
    if (place === "a list") await page.locator(".choice").check();
    await page.button("Replay…").click();
    await page.button("Replay", "#dialog").waitFor();
    await run.replay();
    assert.equal(await run.wait(), "completed");

    await page.button("Replay", "#dialog").click();
    await page.locator("#dialog [role=alert]", { hasText: "has been replayed since" }).waitFor();
    assert.equal(await run.wait(), "completed");
    assert.deepEqual(effects, ["charge", "ship", "ship"]);
  });
}

test("a second click on the same spot does not approve the execution's next request", async (t) => {
  const shop = await server(t);
  const refund = async (_order, steps) => {
    await steps.wait("small", Wait.approval());
    await steps.wait("large", Wait.approval());
  };
  await shop.worker("payments").on("refund", refund).start();
  await shop.client.submit("refund", 1);
  const open = async () => (await shop.client.call("list_approvals", {})).items.flatMap((item) => item.waiting_for);
  await until("it waits", async () => (await open()).length === 1);
  await shop.advance(1, []);

  const page = await visit(t, shop, "/approvals");
  await page.button("Approve").hover();
  const { x, y } = await page.button("Approve").boundingBox();
  await page.button("Approve").click();
  // The page knows the next request once it offers it.
  await page.button("1 new").waitFor();
  await page.mouse.click(x + 10, y + 10);
  await page.locator("article", { hasText: "You approved" }).waitFor();
  assert.equal(await page.locator("article .button").count(), 0);
  assert.deepEqual(await open(), ["large"]);
});
