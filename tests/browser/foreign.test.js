// A page of another origin: it follows an execution or an actor with a read token, and can change nothing.
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { launch, logIn, tab } from "./chromium.js";
import { durableServer, proxy, ROOT_KEY, sdkModule, serve, server, until } from "./servers.js";
import { ask, Cart, carts, LANES, waitingMedia, workers } from "./shop.js";

const browser = await launch();
after(browser.stop);

/** Serves an empty page, the SDK's modules, and the read tokens of one execution or actor. */
async function application(t, run, options) {
  const app = await serve(t, async ({ url }, response) => {
    if (url === "/token") {
      app.tokens++;
      response.end(JSON.stringify(await run.readToken(options)));
    } else {
      sdkModule(url, response);
    }
  });
  return Object.assign(app, { tokens: 0 });
}

test("it follows across the end of its token and a proxy's error, and gets each frame once", async (t) => {
  const shop = await server(t);
  await workers(shop);
  const run = await ask(shop);
  const [app, front, page] = await Promise.all([application(t, run), proxy(t, shop.url), tab(t, browser)]);
  await page.goto(app.url);
  const followed = page.evaluate(
    async ({ url, id }) => {
      const { follow } = await import("/sdk/browser.js");
      const token = () => fetch("/token").then((answer) => answer.json());
      for await (const item of follow({ url, id, token })) document.body.append(item.text);
      return document.body.textContent;
    },
    { url: front.url, id: run.id },
  );
  const say = (text) => run.send("sentence", text).then(() => page.getByText(text).waitFor());
  await say("one,");
  assert.equal(app.tokens, 1);

  await shop.advance(16 * 60, LANES);
  await until("the page asks for a second token", () => app.tokens === 2);
  await say("two,");

  front.down();
  await run.send("sentence", "three");
  await until("the page meets the proxy's error", () => front.refused > 0);
  front.up();
  await run.send("sentence", "");
  assert.equal(await followed, "one,two,three");
  assert.equal(app.tokens, 2);
});

test("it follows the state of an actor through the kill of its node, and so does the dashboard", async (t) => {
  const shop = await durableServer(t);
  await carts(shop);
  const cart = shop.client.actor(Cart, "ann");
  await cart.add("tea");
  const [app, page, board] = await Promise.all([
    application(t, cart, { fields: ["items"] }),
    tab(t, browser),
    tab(t, browser),
  ]);
  await logIn(board, `${shop.url}/ui`, ROOT_KEY);
  await Promise.all([page.goto(app.url), board.goto(`${shop.url}/ui/actor?name=cart&key=ann`)]);
  const watched = page.evaluate(async (url) => {
    const { watchActor } = await import("/sdk/browser.js");
    const token = await fetch("/token").then((answer) => answer.json());
    const seen = [];
    for await (const { state } of watchActor({ url, token })) {
      document.body.textContent = JSON.stringify(state);
      seen.push(state);
      if (state.items.length === 3) return seen;
    }
  }, shop.url);
  const shown = (item) => Promise.race([watched, page.getByText(item).waitFor()]);
  await shown("tea");
  await cart.add("milk").then(() => shown("milk"));

  await shop.kill();
  await board.getByText("No response since").waitFor();
  await shop.restart();
  assert.equal(await cart.add("honey"), 3);
  assert.deepEqual(await watched, [
    { items: ["tea"] },
    { items: ["tea", "milk"] },
    { items: ["tea", "milk", "honey"] },
  ]);
  await board.getByText("honey").waitFor();
});

test("an EventSource takes a read token in its address, and no key", async (t) => {
  const shop = await server(t);
  const [run, other] = await waitingMedia(shop, 2);
  const { token } = await run.readToken();
  await Promise.all([run.cancel(), other.cancel()]);
  const page = await tab(t, browser);
  await page.goto((await application(t, run)).url);
  const opens = (id, token) =>
    page.evaluate(
      (address) =>
        new Promise((resolve) => {
          const source = new EventSource(address);
          source.onopen = source.onerror = ({ type }) => (source.close(), resolve(type === "open"));
        }),
      `${shop.url}/v1/executions/${id}/follow?token=${token}`,
    );
  assert.deepEqual(
    [await opens(run.id, token), await opens(other.id, token), await opens(run.id, ROOT_KEY)],
    [true, false, false],
  );
});

test("its forms change nothing, although the browser is logged in", async (t) => {
  const shop = await server(t);
  const [run] = await waitingMedia(shop, 1);
  const [app, page, { token }] = await Promise.all([application(t, run), tab(t, browser), run.readToken()]);
  await logIn(page, `${shop.url}/ui`, ROOT_KEY);
  const cancel = `/executions/${run.id}/cancel`;

  async function post(from, action) {
    await page.goto(from);
    const answered = page.waitForResponse((response) => response.request().method() === "POST");
    await page.evaluate((action) => {
      const form = Object.assign(document.createElement("form"), { method: "post", action });
      document.body.appendChild(form).submit();
    }, shop.url + action);
    const status = (await answered).status();
    await page.waitForURL((address) => address.origin === shop.url && address.href !== from);
    return status;
  }

  // Another port is the same site, so the browser sends the cookie from there.
  for (const origin of [app.url, app.url.replace("127.0.0.1", "localhost")]) {
    for (const action of [`/ui${cancel}`, `/v1${cancel}`, `/v1${cancel}?token=${token}`]) {
      assert.match(String(await post(origin, action)), /^40[13]$/, `${action} from ${origin}`);
    }
  }
  assert.equal((await run.status()).public_state, "waiting");

  // The same form works from the dashboard itself.
  await post(`${shop.url}/ui/lanes`, `/ui${cancel}`);
  assert.equal((await run.status()).public_state, "cancelled");
});
