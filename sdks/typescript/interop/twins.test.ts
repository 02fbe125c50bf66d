// All rows of `tests/agents`, and what a row cannot show: slots, requests to the server, and an upgrade of the SDK.
import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { build } from "esbuild";
import { actor, method, task } from "leasehold";
import { expect, test } from "vitest";
import { z } from "zod";
import { engine, folder, proxy, recorder, root, until, worker } from "../test/rig.js";
import { sharing } from "../test/twins/contexts.js";
import { finish, playPlain, sdk, submit, table, workerOf } from "../test/twins/play.js";
import { answer, cents } from "../test/twins/shop.js";
import { type Sdk, Twin } from "../test/twins/twin.js";

/** The commit of 0.3.0. */
const RELEASED = "fff50b8c7167a5006275a8ddd1401bc7a71ccad8";

const { cases, named, start, judged, faults } = await table();

test.for(cases.map((row) => [row.id, row] as const))("%s", async ([, row]) => {
  expect(await faults(row)).toEqual([]);
});

async function scripted(main: object[], clock?: string) {
  return new Twin(named("an_answer_is_streamed-chat"), await start({ script: { main }, clock }), sdk);
}

const requests = async ({ url }: Twin) => ((await (await fetch(url)).json()) as { requests: number }).requests;

test("a rate limit of five minutes holds no slot", async () => {
  const server = await engine();
  const twin = await scripted([{ status: 429, retry_after: 300, lasts: 300 }, { text: "Done" }], server.url);
  await server.start(workerOf(twin, { slots: 1 }).on("other", () => "free"));
  const run = await submit(server, twin);
  await server.advance({ seconds: 280 });
  expect([await (await server.client.submit("other", null)).result(), await requests(twin)]).toEqual(["free", 1]);
  expect([await run.result(), await requests(twin)]).toEqual(["Done", 2]);
});

test("a stream of 50 words a second takes at most 15 requests a second", async () => {
  const server = await engine();
  const text = "word ".repeat(500).trim();
  const twin = await scripted([{ text, pace: 0.02 }]);
  let count = 0;
  const url = await proxy(server.url, () => void count++);
  await workerOf(twin, { url }).start();
  count = 0;
  const run = await submit(server, twin);
  const begun = performance.now();
  await until(async () => expect((await run.status()).public_state).toBe("completed"));
  const perSecond = count / ((performance.now() - begun) / 1000);
  console.info(`${count} requests, ${perSecond.toFixed(1)} a second`);
  expect(perSecond).toBeLessThanOrEqual(15);
  expect(await finish(server, twin, run)).toMatchObject({ text });
});

test("without a budget, a stream without usage is paid once", async () => {
  const server = await engine();
  const twin = await scripted([{ text: "Done", lacks: ["usage"] }]);
  Object.assign(twin, { row: { ...twin.row, options: { budget: undefined } } });
  await server.start(workerOf(twin));
  expect([await (await submit(server, twin)).result(), await requests(twin)]).toEqual(["Done", 1]);
});

test("what cannot be stored is logged by its name", async () => {
  const server = await engine();
  const row = named("no_tool_runs_on_a_context_that_has_lost_a_change-chat");
  const url = await start({ script: { main: [{ calls: [["login", {}]] }, { text: "Done" }] } });
  const twin = new Twin({ ...row, given: { settings: { include: { rawChunks: true } } } }, url, sdk);
  const { lines, logger } = recorder();
  await server.start(workerOf(twin, { logger }));
  expect(await (await submit(server, twin)).result()).toBe("Done");
  expect(lines.join()).toMatch(/include\.rawChunks.*"login" has changed "customer"/);
});

test.for(["branches_keep_their_answers_in_any_order-chat", "an_inner_agent_repeats_no_finished_call-chat"])(
  "encrypted calls are found again: %s",
  async (name) => {
    const codec = new sdk.Codec({ layers: [sdk.encryption({ keys: { k: "0".repeat(64) }, current: "k" })] });
    const server = await engine({ codec });
    const play = async (twin: Twin) => {
      await server.start(workerOf(twin, { codec }));
      return finish(server, twin, await submit(server, twin));
    };
    expect(await judged(named(name), "plain", playPlain)).toEqual([]);
    expect(await judged(named(name), "encrypted", play, server)).toEqual([]);
  },
);

const calling = (name: string, cents: number) => ({ calls: [[name, { cents }]] });

test("a budget that suspends keeps the finished calls of an inner agent", async () => {
  const server = await engine();
  const main = [{ calls: [["expert", { model: "inner" }]] }, { text: "Done" }];
  const inner = [calling("credit", 1), calling("credit", 2), { text: "Paid" }];
  const row = named("a_failed_try_leaves_no_change-chat");
  const twin = new Twin(row, await start({ script: { main, inner } }), sdk);
  // A slow write lets the next reservation overtake it.
  let isHeld = false;
  const url = await proxy(server.url, async ({ url }) => {
    if (isHeld || twin.effects.length === 0 || !/steps/.test(url!)) return;
    isHeld = true;
    await once(AbortSignal.timeout(500), "abort");
  });
  await workerOf(twin, { url }).start();
  await server.client.createBudget(twin.budget, { limits: { tokens: 25 }, stopWork: "suspend" });
  const run = await server.client.submit("twin", null);
  await until(async () => expect((await run.status()).public_state).toBe("rate_limited"));
  await server.client.call("reset_budget", { budget_id: twin.budget });
  await until(async () => expect((await run.status()).public_state).toBe("completed"));
  expect([await run.result(), twin.effects.length, await requests(twin)]).toEqual([[3, "1 2"], 2, 5]);
});

test("a try that outlasts its time limit leaves no change", async () => {
  const server = await engine();
  const twin = await scripted([calling("credit", 5), { text: "Done" }]);
  await server.client.createBudget(twin.budget, { limits: { tokens: 1000 } });
  const limited = task("limited", {
    stepDefaults: { timeout: { seconds: 2 }, backoff: { initial: { milliseconds: 1 } } },
  });
  const own = worker({ url: server.url }).on(limited, async (_, _steps) => {
    const account = { refunded: 0 };
    const execute = () => ((account.refunded += 5), twin.count("credit") === 1 ? new Promise(() => {}) : "ok");
    await answer(twin, {
      tools: { credit: { inputSchema: cents, execute } },
      toolsContext: { credit: account } as never,
    });
    return [account.refunded, twin.count("runs")];
  });
  await own.start();
  const run = await server.client.submit(limited, null);
  await until(async () => expect((await run.status()).public_state).toBe("completed"));
  expect(await run.result()).toEqual([5, 1]);
});

const Chat = actor("chat", {
  state: z.object({
    account: z.object({ refunded: z.number(), notes: z.array(z.unknown()) }).default({ refunded: 0, notes: [] }),
    other: z.number().default(0),
  }),
  methods: { say: method({ holdsKey: true, output: z.string() }) },
});

test.for([false, true])("an actor's field is a context over a retry and an approval, rerun %s", async (rerun) => {
  const server = await engine();
  const turns = [calling("credit", 1), calling("flaky", 2), calling("refund", 4), { text: "Done" }];
  const twin = await scripted([...turns, ...turns]);
  await server.client.createBudget(twin.budget, { limits: { tokens: 1000 } });
  const own = worker().actor(Chat, { say: (me, _, _steps) => answer(twin, sharing(twin, me.state.account)) });
  await server.start(own, { rerun });
  const chat = server.client.actor(Chat, "ann");
  // The first message finds defaults, and the second a stored state.
  for (const notes of [
    [1, 2, 4],
    [1, 2, 4, 1, 2, 4],
  ]) {
    expect(await finish(server, twin, await chat.submit.say())).toMatchObject({ answer: "Done" });
    expect((await chat.state()).account).toEqual({ refunded: notes.reduce((a, b) => a + b), notes });
  }
  expect(twin.effects).toHaveLength(6);
});

test.for(["another field", "a step around the agent", "a later step"])("an actor may not change %s", async (way) => {
  const server = await engine();
  const twin = await scripted([calling("credit", 1), { text: "Done" }]);
  await server.client.createBudget(twin.budget, { limits: { tokens: 1000 } });
  const own = worker().actor(Chat, {
    async say(me, _, steps) {
      if (way === "another field") twin.note = () => String(me.state.other++);
      const talk = () => answer(twin, sharing(twin, me.state.account));
      await (way === "a step around the agent" ? steps.run("all", talk) : talk());
      if (way === "a later step") await steps.run("later", () => me.state.account.refunded++);
      return "Done";
    },
  });
  await server.start(own);
  const step = { "another field": "credit", "a step around the agent": "all", "a later step": "later" }[way];
  await expect(server.client.actor(Chat, "ann").say()).rejects.toThrow(RegExp(`${step}.*the state changes in`));
});

/** Builds the SDK of 0.3.0 from the repository's history. */
async function released(): Promise<Sdk> {
  const resolveDir = folder();
  const input = execFileSync("git", ["archive", RELEASED, "src"], { cwd: root, maxBuffer: 1 << 26 });
  execFileSync("tar", ["-x", "-C", resolveDir], { input });
  const contents = 'export * from "./src/index.ts"; export * from "./src/ai.ts";';
  const outfile = join(root, "interop/generated/released.js");
  await build({ stdin: { contents, resolveDir }, bundle: true, format: "esm", packages: "external", outfile });
  return (await import(outfile)) as Sdk;
}

/** Lets the released SDK run until the first approval, and this one from there on. */
async function upgraded(server: Awaited<ReturnType<typeof engine>>, twin: Twin) {
  twin.sdk = await released();
  const old = workerOf(twin, { url: server.url });
  await old.start();
  const run = await submit(server, twin);
  await until(async () => expect((await server.client.call("list_approvals", {})).items).toHaveLength(1));
  await old.stop();
  twin.sdk = sdk;
  await server.start(workerOf(twin), { rerun: true });
  return finish(server, twin, run);
}

test.for([
  "only_the_approved_call_runs-chat",
  "only_the_approved_call_runs-responses",
  "a_stream_asks_for_approval-chat",
  "a_policy_approves_denies_and_asks-responses",
  "a_renamed_tool_keeps_its_result-chat",
])("an agent that 0.3.0 has parked repeats no call: %s", async (name) => {
  const row = named(name);
  const server = await engine();
  expect(await judged(row, "plain", playPlain)).toEqual([]);
  expect(await judged(row, "upgraded", (twin) => upgraded(server, twin), server)).toEqual([]);
});

test("a vote that 0.3.0 has asked for covers no other repair", async () => {
  const row = named("a_repaired_call_runs_as_it_was_approved-chat");
  const server = await engine();
  const twin = new Twin({ ...row, votes: [true, false] }, await start({ case: row.id, mode: "upgraded" }), sdk);
  const { subjects } = await upgraded(server, twin);
  expect([subjects, twin.effects]).toEqual([['refund {"cents":5}', 'refund {"cents":500}'], []]);
});
