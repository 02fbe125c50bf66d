// A double click acts once, on each kind of button, whatever has come under the pointer meanwhile.
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";
import { Wait } from "../../sdks/typescript/dist/index.js";
import { DESK, launch, logIn, PHONE, tab } from "./chromium.js";
import { ROOT_KEY, server, until } from "./servers.js";
import { waitingMedia } from "./shop.js";

const browser = await launch();
after(browser.stop);

const GAPS_MS = [50, 450, 800];

/** Opens the dashboard. The page's `twice` double-clicks a control, and `posts` counts the forms that it sends. */
async function visit(t, { url }, options) {
  const page = Object.assign(await tab(t, browser, options), { posts: 0 });
  await logIn(page, `${url}/ui`, ROOT_KEY);
  page.on("request", (request) => void (page.posts += Number(request.method() === "POST")));
  const session = await page.context().newCDPSession(page);
  page.twice = async (control, gap) => {
    await control.hover();
    const { x, y, width, height } = await control.boundingBox();
    const mouse = { x: x + width / 2, y: y + height / 2, button: "left", clickCount: 1 };
    // A hand does not wait for the browser, and its clicks keep their times on a busy machine.
    const start = Date.now();
    const click = (ms) =>
      ["mousePressed", "mouseReleased"].map((type) =>
        session.send("Input.dispatchMouseEvent", { ...mouse, type, timestamp: (start + ms) / 1000 }),
      );
    await Promise.all([...click(0), pause(gap).then(() => Promise.all(click(gap)))]);
  };
  page.button = (name, within = page.locator("#page")) => within.locator(".button", { hasText: name }).first();
  return page;
}

async function inbox(t, count) {
  const shop = await server(t);
  await shop
    .worker("payments")
    .on("refund", async (_order, steps) => void (await steps.wait("finance", Wait.approval())))
    .start();
  for (let order = 0; order < count; order++) await shop.client.submit("refund", order);
  const open = async () => (await shop.client.call("list_approvals", {})).total;
  await until("all wait", async () => (await open()) === count);
  return { ...shop, open };
}

for (const javaScriptEnabled of [true, false]) {
  test(`it approves one refund ${javaScriptEnabled ? "with" : "without"} script`, async (t) => {
    const shop = await inbox(t, 7);
    const page = await visit(t, shop, { javaScriptEnabled });
    for (const [done, gap] of GAPS_MS.entries()) {
      await page.goto(`${shop.url}/ui/approvals`);
      await page.twice(page.button("Approve"), gap);
      await page.locator("#said", { hasText: /You (had already )?approved/ }).waitFor();
      assert.equal(await shop.open(), 6 - done, `${gap} ms`);
    }
    // A slow machine shows the next page only after both clicks. So this sets the age of a new button.
    const isHit = await page.button("Approve").evaluate((old, age) => {
      const button = old.cloneNode(true);
      old.replaceWith(button);
      button.scrollIntoView();
      for (const animation of button.getAnimations()) animation.currentTime = age;
      const { x, y } = button.getBoundingClientRect();
      return document.elementFromPoint(x + 10, y + 10) === button;
    }, GAPS_MS.at(-1));
    assert.equal(isHit, false);
  });
}

test("an answered card keeps its place under the pointer", async (t) => {
  const shop = await inbox(t, 3);
  const page = await visit(t, shop);
  await page.goto(`${shop.url}/ui/approvals`);
  const places = () => page.locator("article").evaluateAll((all) => all.map((card) => [card.id, card.offsetTop]));
  const before = await places();
  await page.button("Approve").click();
  await page.locator("article", { hasText: "You approved" }).waitFor();
  assert.deepEqual(await places(), before);
  await page.button("1 gone").click();
  await until("the card has gone", async () => (await places()).length === 2);
  assert.deepEqual(page.faults, []);
});

for (const [screen, viewport] of Object.entries({ desk: DESK, phone: PHONE })) {
  test(`the message after a vote leaves the last card's buttons free on a ${screen}`, async (t) => {
    const shop = await inbox(t, 12);
    const page = await visit(t, shop, { viewport });
    await page.goto(`${shop.url}/ui/approvals`);
    await page.button("Approve").click();
    await page.locator("#said .card").waitFor();
    const last = page.locator("article").last();
    const covered = await last.locator(".button").evaluateAll((buttons) => {
      document.documentElement.scrollTo({ top: document.documentElement.scrollHeight, behavior: "instant" });
      const said = document.querySelector("#said .card").getBoundingClientRect();
      const overlaps = (box) =>
        box.left < said.right && said.left < box.right && box.top < said.bottom && said.top < box.bottom;
      return buttons.map((button) => overlaps(button.getBoundingClientRect()));
    });
    assert.deepEqual(new Set(covered), new Set([false]));
  });
}

test("it opens a question without answering or closing it, and sends each form once", async (t) => {
  const shop = await server(t);
  await waitingMedia(shop, 3);
  await shop.post("/v1/api-keys", { name: "checkout", role: "producer" });
  const page = await visit(t, shop);
  const dialog = page.locator("#dialog");
  // Their answers are another page, the same list with another row in that place, and a secret that is shown once.
  const cases = [
    { path: "/submit?kind=report", sends: "Submit", shows: "Submitted" },
    { path: "/executions?state=open", chooses: true, opens: "Cancel…", sends: "Cancel 1", shows: "Cancelled 1" },
    { path: "/access", opens: "Rotate", sends: "Rotate", shows: "lh_" },
  ];
  for (const gap of GAPS_MS) {
    for (const { path, chooses, opens, sends, shows } of cases) {
      await page.goto(`${shop.url}/ui${path}`);
      page.posts = 0;
      if (chooses) await page.getByRole("checkbox").first().check();
      if (opens) await page.twice(page.button(opens), gap);
      await page.twice(opens ? page.button(sends, dialog) : page.button(sends), gap);
      await page.locator("#said, .secret").filter({ hasText: shows }).waitFor();
      assert.equal(page.posts, 1, `${path} at ${gap} ms`);
    }
  }
  assert.deepEqual(page.faults, []);
});
