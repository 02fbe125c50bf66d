// What an operator does, from the overview on. Controls are found by their visible names.
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { launch, logIn, PHONE, tab } from "./chromium.js";
import { proxy, ROOT_KEY, server, until } from "./servers.js";
import { album, ask, LANES, openRefund, sendMails, ship, waitingMedia, workers } from "./shop.js";

const browser = await launch();
after(browser.stop);

/** Opens the overview. The page's `press` clicks a link or a button, and counts that in `clicks`. */
async function visit(t, url, key = ROOT_KEY, options = {}) {
  const page = Object.assign(await tab(t, browser, options), { clicks: 0 });
  await logIn(page, `${url}/ui`, key);
  page.press = async (name, within = page.getByRole("main")) => {
    page.clicks++;
    await within.getByRole("link", { name }).or(within.getByRole("button", { name })).first().click();
  };
  page.sees = (text) => page.getByText(text).filter({ visible: true }).first().waitFor();
  return page;
}

const count = async ({ client }, filter) =>
  (await client.call("search_executions", { ...filter, limit: 1000 })).items.length;

for (const javaScriptEnabled of [true, false]) {
  test(`last night's SMTP failures are replayed ${javaScriptEnabled ? "with" : "without"} script`, async (t) => {
    const shop = await server(t);
    const relay = await workers(shop);
    relay.isDown = true;
    await sendMails(shop, 20);
    await shop.advance(8 * 3600, LANES);
    relay.isDown = false;

    const page = await visit(t, shop.url, ROOT_KEY, { javaScriptEnabled });
    await page.press("Errors", page.getByRole("navigation").first());
    await page.press("Last 24 hours");
    await page.sees("SMTP");
    await page.press(/^Replay/);
    await page.sees("Replay 20 executions?");
    await page.press("Replay 20", page.locator("#question"));
    await page.waitForURL(/bulk/);
    await until(
      "all mails are sent",
      async () => (await count(shop, { kind: "mail.send", state: "completed" })) === 20,
    );
    assert.ok(page.clicks <= 4);
    assert.deepEqual(page.faults, []);
  });
}

test("a refund is approved on a phone, under the name of the key", async (t) => {
  const shop = await server(t);
  await workers(shop);
  const refund = await openRefund(shop);
  const phone = { viewport: PHONE, isMobile: true, hasTouch: true };
  const page = await visit(t, shop.url, await shop.key("ann", "approver"), phone);
  await page.press("Approvals", page.getByRole("navigation").first());
  await page.sees("A-20417");
  await page.press(/^Approve/);
  await page.sees("You approved");
  assert.equal(await refund.result(), "refunded");
  const { items } = await shop.client.call("list_audit", { caller: "ann", target: refund.id });
  assert.equal(items.length, 1);
  assert.deepEqual(page.faults, []);
});

test("an execution says why it waits", async (t) => {
  const shop = await server(t);
  await workers(shop);
  const [oldest] = await waitingMedia(shop, 1);
  await shop.advance(600, LANES);
  const page = await visit(t, shop.url);
  await page.press("Explain the oldest");
  await page.sees(oldest.id.slice(-36));
  await page.sees(/no worker/i);
  assert.deepEqual(page.faults, []);
});

test("a flow and a stream change while they are shown", async (t) => {
  const shop = await server(t);
  await workers(shop);
  const [flow, answer] = await Promise.all([album(shop), ask(shop)]);
  await shop.advance(1, LANES);
  const page = await visit(t, shop.url);
  await page.press("Flows", page.getByRole("navigation").first());
  await page.press("album.import");
  const publish = page.getByRole("link", { name: /publish/ }).first();
  await publish.waitFor();
  assert.doesNotMatch(await publish.ariaSnapshot(), /completed/i);
  await flow.member("review").send("verdict", "good");
  await until("the graph shows the end", async () => /completed/i.test(await publish.ariaSnapshot()));

  await page.goto(`${shop.url}/ui/executions/${answer.id}`);
  await page.press("Output");
  for (const sentence of ["It has <b>left</b>. ", "It arrives today."]) {
    await answer.send("sentence", sentence);
    await page.locator("pre").filter({ hasText: sentence }).first().waitFor();
  }
  assert.deepEqual(page.faults, []);
});

test("500 executions are cancelled by a filter, and no other", async (t) => {
  const shop = await server(t);
  await Promise.all([waitingMedia(shop, 500), sendMails(shop, 3)]);
  const page = await visit(t, shop.url);
  await page.press("Executions", page.getByRole("navigation").first());
  await page.getByRole("combobox").first().fill("lane:media");
  await page.keyboard.press("Enter");
  await page.waitForURL(/lane=media/);
  await page.press(/^Cancel all/);
  await page.sees("Cancel 500 executions?");
  await page.press("Cancel 500", page.getByRole("dialog"));
  await page.waitForURL(/bulk/);
  await until("the job has ended", async () => (await count(shop, { state: "open" })) === 3);
  assert.equal(await count(shop, { state: "cancelled", lane: "media" }), 500);
  assert.deepEqual(page.faults, []);
});

test("the failed step of a child is found from its parent", async (t) => {
  const shop = await server(t);
  await workers(shop);
  const order = await ship(shop);
  await shop.advance(1, LANES);
  const page = await visit(t, shop.url);
  await page.goto(`${shop.url}/ui/executions/${order.id}`);
  await page.press(/^Expand book-carrier/);
  await page.press(/^print-label/);
  await page.getByRole("heading", { name: "print-label" }).waitFor();
  await page.sees("No carrier serves 99999");
  assert.deepEqual(page.faults, []);
});

test("a page keeps its data while the server is away, and goes on after it", async (t) => {
  const shop = await server(t);
  await waitingMedia(shop, 1);
  const front = await proxy(t, shop.url);
  const page = await visit(t, front.url);
  await page.press("Lanes", page.getByRole("navigation").first());
  await page.waitForURL(/lanes/);
  await page.sees("media");
  front.down();
  await page.sees(/No response since .*Trying again/);
  await page.sees("media");
  await sendMails(shop, 1);
  front.up();
  await page.sees("mail");
  assert.equal(await page.getByText("No response since").count(), 0);
});

test("a choice of rows and a folded payload outlast an update, and the copy is whole", async (t) => {
  const shop = await server(t);
  const payload = { order: "A-20417", lines: [{ sku: "tea" }] };
  const run = await shop.client.submit("order.pack", payload);
  const page = await visit(t, shop.url, ROOT_KEY, { permissions: ["clipboard-read", "clipboard-write"] });
  await page.goto(`${shop.url}/ui/executions`);
  for (const key of "jx") await page.keyboard.press(key);
  await waitingMedia(shop, 2);
  await page.press("2 new");
  await page.sees("clip.cut");
  assert.deepEqual(await page.locator("tr:has(:checked) .lead .name").allTextContents(), ["order.pack"]);

  await page.press("order.pack");
  await page.getByRole("button", { name: "Collapse" }).nth(1).click();
  await run.cancel();
  await page.sees("Cancelled after");
  assert.equal(await page.getByText('"tea"').isVisible(), false);
  await page.press(/^Copy$/);
  await until("it is copied", () => page.evaluate(() => window.navigator.clipboard.readText()));
  assert.deepEqual(JSON.parse(await page.evaluate(() => window.navigator.clipboard.readText())), payload);
  assert.deepEqual(page.faults, []);
});

test("a list shows the payload and the end of the id, and a click on the id copies all of it", async (t) => {
  const shop = await server(t);
  await shop.client.submit("order.pack", { order: "A-20417" });
  const [{ id }] = (await shop.client.call("search_executions", {})).items;
  const page = await visit(t, shop.url, ROOT_KEY, { permissions: ["clipboard-read", "clipboard-write"] });
  await page.press("Executions", page.getByRole("navigation").first());
  await page.press("Waiting 1");
  await page.waitForURL(/state=waiting/);
  await page.sees('{"order":"A-20417"}');

  const shown = page.getByTitle(id);
  assert.ok((await shown.boundingBox()).width < 80);
  await shown.click();
  await page.keyboard.press("ControlOrMeta+C");
  assert.equal(await page.evaluate(() => window.navigator.clipboard.readText()), id);
  assert.deepEqual(page.faults, []);
});
