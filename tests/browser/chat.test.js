// The page of examples/chat, the dashboard, the command line and `Transcript` show one text of an agent.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { delimiter, join } from "node:path";
import { after, test } from "node:test";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { inspect, launch, logIn, tab } from "./chromium.js";
import { ROOT_KEY, sdkModule, serve, server, start, until } from "./servers.js";

const browser = await launch();
after(browser.stop);

const FOLDERS = ["fixtures", "../../examples/chat"].map((path) => fileURLToPath(new URL(path, import.meta.url)));

const outputOf = (board) => board.locator(".output > :visible:not(.remark)").allTextContents();

/** Serves the words of the model, one for each request, and the SDK's modules. */
async function script(t) {
  const waiting = new Set();
  const { url } = await serve(t, (request, response) => {
    if (request.url !== "/word") return sdkModule(request.url, response);
    waiting.add(response);
    response.on("close", () => waiting.delete(response));
  });
  const isAsked = () => until("the model is called", () => waiting.size > 0);

  async function say(...words) {
    for (const word of words) {
      await isAsked();
      const [response] = waiting;
      waiting.delete(response);
      response.end(word);
    }
  }

  return { url, say, isAsked, hangUp: () => waiting.clear() };
}

/** Starts the example, sends one message from its page, and opens the output of that turn in the dashboard. */
async function converse(t, settings) {
  const [shop, model, page, board] = await Promise.all([server(t), script(t), tab(t, browser), tab(t, browser)]);
  const access = { LEASEHOLD_URL: shop.url, LEASEHOLD_TOKEN: ROOT_KEY };
  const python = { PYTHONPATH: FOLDERS.join(delimiter), PYTHONDONTWRITEBYTECODE: "1", SCRIPT: `${model.url}/word` };
  let kill;
  const options = {
    env: { ...access, ...python, ...settings },
    address: /(?<=running on )http:\S+/,
    spawned: (it) => (kill = it),
  };
  const startApp = () => start(t, "python", ["-m", "uvicorn", "scripted_chat:app", "--port", "0"], options);
  await page.goto(await startApp());
  await page.getByLabel("Message").fill("Where is my order?");
  const [response] = await Promise.all([page.waitForResponse(/chats/), page.keyboard.press("Enter")]);
  const feed = await response.json();
  const id = decodeURIComponent(feed.split("/").at(-2));
  await logIn(board, `${shop.url}/ui`, ROOT_KEY);
  await board.goto(`${shop.url}/ui/executions/${encodeURIComponent(id)}?tab=output`);
  const reply = page.locator("p").last();

  const shows = (text) =>
    until(`the page and the dashboard show "${text}"`, async () => {
      return (await reply.textContent()) === text && (await outputOf(board)).join("") === text;
    });

  /** Waits for the end, and compares all readers. */
  async function endsWith(text, picture) {
    await shop.client.execution(id).result();
    await shows(text);
    await page.screenshot({ path: join(process.env.PICTURES, `chat/${picture}.png`) });
    assert.deepEqual(await inspect(board, join(process.env.PICTURES, `chat/${picture}-dashboard.png`)), []);
    const tail = await promisify(execFile)(process.env.LEASEHOLD_BINARY, ["tail", id, "--text"], { env: access });
    assert.equal(tail.stdout, text);
    await page.goto(model.url);
    const folded = await page.evaluate(
      async ({ url, id, token }) => {
        const { follow, Transcript } = await import("/sdk/browser.js");
        const transcript = new Transcript();
        for await (const item of follow({ url, id, token })) transcript.add(item);
        return transcript.text;
      },
      { url: shop.url, id, token: new URL(feed).searchParams.get("token") },
    );
    assert.equal(folded, text);
  }

  async function replaceWorker() {
    await model.isAsked();
    await kill();
    model.hangUp();
    // This saves waiting for the lease to expire. After a slow start, it would revoke the new worker's lease.
    await shop.client.call("revoke_lease", { execution_id: id });
    await startApp();
  }

  return { say: model.say, shows, endsWith, replaceWorker, board };
}

test("a kill and a retry lose no finished text, and repeat none", async (t) => {
  const { say, shows, endsWith, replaceWorker, board } = await converse(t);
  await say("Order ", "found. ", "TOOL", "END", "It ", "ships");
  await shows("Order found. It ships");

  await replaceWorker();
  await shows("Order found. ");
  await say("It will ", "be");
  await shows("Order found. It will be");

  await say("FAIL");
  await shows("Order found. ");
  await say("It ships ", "on Monday.", "END");
  await endsWith("Order found. It ships on Monday.", "kill-and-retry");

  await board.getByLabel("Show withdrawn text").check();
  assert.deepEqual(await outputOf(board), ["Order found. ", "It ships", "It will be", "It ships on Monday."]);
  assert.deepEqual(await inspect(board, join(process.env.PICTURES, "chat/withdrawn-dashboard.png")), []);
});

test("text that has tripped a guardrail never reaches the stream", async (t) => {
  const { say, endsWith, board } = await converse(t, { GUARDRAIL: "1" });
  await say("Your card ", "is 4111.", "END", "I cannot ", "name it.", "END");
  await endsWith("I cannot name it.", "guardrail");
  // The dashboard keeps withdrawn text in its page.
  assert.doesNotMatch(await board.locator(".output").textContent(), /4111/);
});

test("the dashboard keeps parallel steps apart, and drops an earlier attempt's frames outside steps", async (t) => {
  const [shop, board] = await Promise.all([server(t), tab(t, browser)]);
  const worker = shop.worker("talker").on("talk", async (last, steps, ctx) => {
    const text = ctx.attempt === 0 ? "lost " : last;
    if (text) await ctx.emit(text);
    const talk = (name) => steps.run(name, () => ctx.emit(`${name}1 `).then(() => ctx.emit(`${name}2 `)));
    await Promise.all([talk("a"), talk("b")]);
    if (ctx.attempt === 0) throw new Error("again");
  });
  await worker.start();
  await logIn(board, `${shop.url}/ui`, ROOT_KEY);
  for (const last of ["end", ""]) {
    const run = await shop.client.submit("talk", last, { retries: 1, backoff: { seconds: 0 } });
    await run.result();
    await board.goto(`${shop.url}/ui/executions/${encodeURIComponent(run.id)}?tab=output`);
    await board.locator(".withdrawn").waitFor({ state: "attached" });
    await until("it shows the text", async () => (await outputOf(board)).join("") === `a1 a2 b1 b2 ${last}`);
  }
});
