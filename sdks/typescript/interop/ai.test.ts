// The adapter on the real Vercel AI SDK. tsc checks that an agent keeps its type.
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { APICallError, generateText, isStepCount, Output, streamText, tool, ToolLoopAgent } from "ai";
import { MockLanguageModelV4 } from "ai/test";
import { Codec, encryption, type Execution, Transient, Wait, type Worker } from "leasehold";
import { durable } from "leasehold/ai";
import { expect, test, vi } from "vitest";
import { z } from "zod";
import { engine, folder, node, parked, root, until, worker } from "../test/rig.js";
import { shop } from "./shop.js";

const budget = crypto.randomUUID();
const LOOK = ["look", { item: "tea" }];
const REFUND = ["refund", { cents: 5 }];
const ask = (...turns: unknown[]) => ({ prompt: JSON.stringify(turns) });

async function world(tokens = 1000, stopWork?: "suspend", codec?: Codec) {
  const leasehold = await engine({ codec });
  const file = join(folder(), "effects");
  const own = worker({ codec });
  const { client } = leasehold;
  await client.createBudget(budget, { limits: { tokens }, stopWork });
  return {
    ...{ leasehold, client, file, log: own.lines },
    effects: () => readFileSync(file, "utf8").match(/^\S+/gm)!.sort().join(" "),
    spent: async () => (await client.call("get_budget_status", { budget_id: budget })).usage.tokens,
    subjects: async () => (await client.call("list_approvals", {})).items.map(({ subject }) => subject),
    /** Runs the handler anew after each step. */
    start: async (handler: () => PromiseLike<unknown>) => {
      own.on("t", async (_, _steps) => handler());
      await leasehold.start(own, { rerun: true });
      const run = await client.submit("t", null);
      await leasehold.advance();
      return run;
    },
  };
}

async function frames(run: Execution) {
  const texts = [];
  for await (const item of run.follow()) if (item.type === "frame") texts.push(item.payload);
  return texts;
}

const names = async (run: Execution) => (await run.steps()).map(({ name }) => name);

test("kills among parallel tools and during an approval repeat no stored call", async () => {
  const { leasehold, client, file, effects, spent, subjects } = await world();
  const killAfter = async (check: () => Promise<void>) => {
    const { child, closed } = node(["interop/shop.js", file, budget], { LEASEHOLD_URL: leasehold.url });
    await until(check);
    child.kill("SIGKILL");
    expect(await closed).toBe("SIGKILL");
  };
  const run = await client.submit("t", [[["slow", {}], LOOK, ["look", { item: "jam" }]], [REFUND]]);
  await killAfter(async () => expect(await names(run)).toEqual(["shop/model", "shop/look/c1", "shop/look/c2"]));
  await client.call("revoke_lease", { execution_id: run.id });
  await killAfter(async () => expect(await subjects()).toEqual(['refund {"cents":5}']));
  expect(effects()).toBe("jam model model slow slow tea");
  await run.approve("shop/refund/c0/approval");
  await killAfter(async () => expect((await run.status()).public_state).toBe("completed"));
  expect([await run.result(), await spent()]).toEqual(["Done jam refund:5 slow tea", 30]);
  expect(effects()).toBe("jam model model model refund:5 slow slow tea");
  expect(new Set(readFileSync(file, "utf8").match(/^slow.*/gm)).size).toBe(1);
});

test.for(["generate", "stream"] as const)("each call of %s happens and counts once over many runs", async (way) => {
  const { leasehold, file, effects, spent, subjects, start, log } = await world();
  const agent = durable(new ToolLoopAgent(shop(file)), { budget });
  const run = await start(async () => (await agent[way](ask([LOOK, REFUND, ["refund", { cents: 9 }]], [LOOK]))).text);
  await run.approve("shop/refund/c1/approval");
  await leasehold.advance();
  expect(await subjects()).toEqual(['refund {"cents":9}']);
  await run.reject("shop/refund/c2/approval");
  expect(await run.result()).toBe("Done execution-denied refund:5 tea tea");
  expect((await frames(run)).join("")).toBe("Done execution-denied refund:5 tea tea");
  expect([effects(), await spent(), log.filter((line) => /step|prompt/.test(line))]).toEqual([
    "model model model refund:5 tea tea",
    30,
    [],
  ]);
});

test.for([[generateText], [streamText], [generateText, "suspend"]] as const)(
  "a spent budget stops the next call and keeps the paid one, %#",
  async ([call, stopWork]) => {
    const { client, file, effects, spent, start } = await world(15, stopWork);
    const settings = { ...shop(file), ...ask([LOOK], [LOOK]), stopWhen: isStepCount(9) };
    const run = await start(async () => (await durable(call as typeof generateText, { budget })(settings)).text);
    expect([effects(), await spent()]).toEqual(["model model tea tea", 15]);
    await client.call("reset_budget", { budget_id: budget });
    if (!stopWork) {
      await expect(run.result()).rejects.toMatchObject({ category: "budget_exceeded" });
      await run.replay();
    }
    expect([await run.result(), effects(), await spent()]).toEqual(["Done tea tea", "model model model tea tea", 10]);
  },
);

test.for([true, false])("with encryption and showArguments %s", async (showArguments) => {
  const codec = new Codec({ layers: [encryption({ keys: { k: "0".repeat(64) }, current: "k" })] });
  const { file, subjects, start } = await world(1000, undefined, codec);
  const agent = durable(new ToolLoopAgent(shop(file)), { showArguments });
  const run = await start(async () => (await agent.generate(ask([REFUND]))).text);
  expect(await subjects()).toEqual([showArguments === false ? "refund" : 'refund {"cents":5}']);
  await run.approve("shop/refund/c0/approval");
  expect([await run.result(), (await frames(run)).join("")]).toEqual(["Done refund:5", "Done refund:5"]);
});

test("with encryption an approval parks until showArguments is set, unless it was asked", async () => {
  const codec = new Codec({ layers: [encryption({ keys: { k: "0".repeat(64) }, current: "k" })] });
  const { leasehold, client, file, subjects } = await world(1000, undefined, codec);
  const options: { showArguments?: boolean } = {};
  const agent = new ToolLoopAgent(shop(file));
  const own = worker({ codec, url: leasehold.url }).on("t", async (_, steps) => {
    const { text } = await durable(agent, options).generate(ask([REFUND]));
    await steps.sleep("later", { minutes: 1 });
    return text;
  });
  await own.start();
  const run = await client.submit("t", null);
  expect(await parked(run, 1)).toContain("unencrypted; set showArguments: true");
  expect(await subjects()).toEqual([]);
  await own.stop();

  options.showArguments = true;
  await leasehold.start(own);
  await leasehold.advance({ hours: 1 });
  expect(await subjects()).toEqual(['refund {"cents":5}']);

  delete options.showArguments;
  await run.approve("shop/refund/c0/approval");
  expect(await run.result()).toBe("Done refund:5");
});

test("a broken stream is retried with a mark, and a refusal is not", async () => {
  const { client, file, start } = await world();
  const fault = (statusCode: number) => [
    { type: "text-delta", id: "t", delta: "Half" },
    { type: "error", error: new APICallError({ message: "no", url: "", requestBodyValues: {}, statusCode }) },
  ];
  const agent = durable(new ToolLoopAgent(shop(file, [fault(503), [], fault(400)])));
  const run = await start(async () => (await agent.generate(ask())).text);
  expect([await run.result(), await frames(run)]).toEqual(["Done", ["Half", "", "Done"]]);
  await expect((await client.submit("t", null)).result()).rejects.toMatchObject({ category: "model_error:400" });
});

test.for(["generate", "stream"] as const)("%s returns the content that a plain agent streams", async (way) => {
  const { file, start } = await world();
  const parts = () => [
    { type: "reasoning-start", id: "r" },
    { type: "reasoning-delta", id: "r", delta: "Hm" },
    { type: "reasoning-delta", id: "r", delta: "", providerMetadata: { some: { signature: "s" } } },
    { type: "reasoning-end", id: "r" },
    { type: "file", mediaType: "image/png", data: { type: "data", data: Uint8Array.of(0, 255) } },
    { type: "text-start", id: "long" },
    { type: "text-delta", id: "long", delta: "a" + "🙂".repeat(20_000) },
    { type: "text-end", id: "long" },
  ];
  const agent = durable(new ToolLoopAgent(shop(file, [parts(), parts()])));
  const plain = await agent.stream(ask());
  const run = await start(async () => (await agent[way](ask())).responseMessages);
  expect([await run.result(), (await frames(run)).join("")]).toEqual([await plain.responseMessages, await plain.text]);
});

test("structured output is stored, a missing usage counts as the reserve, and a changed prompt is logged", async () => {
  const { start, log, spent } = await world();
  const usage = { inputTokens: {}, outputTokens: {} };
  const doGenerate = vi.fn().mockResolvedValue({
    content: [{ type: "text", text: "[1]" }],
    usage,
    finishReason: { unified: "stop" },
    warnings: [],
  });
  const settings = {
    model: new MockLanguageModelV4({ doGenerate }),
    output: Output.json(),
    telemetry: { isEnabled: false },
  };
  const generate = durable(generateText, { budget, reserve: 7 });
  const run = await start(async () => (await generate({ ...settings, prompt: crypto.randomUUID() })).output);
  expect([await run.result(), doGenerate.mock.calls.length, await spent()]).toEqual([[1], 1, 7]);
  expect(log.join()).toMatch(/responses to a different prompt/);

  const other = await world();
  const unreserved = other.start(
    async () => (await durable(generateText, { budget })({ ...settings, prompt: "Hi" })).output,
  );
  await expect(unreserved).rejects.toThrow("does not report token usage");
});

test("parallel agents ask in turn, a timeout denies, and a policy cannot change its verdict", async () => {
  const { file, start } = await world();
  const verdicts = ["user-approval" as const, "user-approval" as const];
  const plain = new ToolLoopAgent({ ...shop(file), toolApproval: () => verdicts.pop() });
  const agent = durable(plain, { approval: Wait.approval({ timeout: { minutes: 1 } }) });
  const run = await start(() =>
    Promise.all([LOOK, REFUND].map(async (call) => (await agent.generate(ask([call]))).text)),
  );
  expect(await run.result()).toEqual(Array(2).fill("Done execution-denied"));
});

test("a tool may throw, yield, or run an agent whose tokens count", async () => {
  const { file, start, spent } = await world();
  const inputSchema = z.object({});
  const inner = durable(new ToolLoopAgent(shop(file)), { budget });
  const execute = vi.fn().mockRejectedValueOnce(new Transient("busy")).mockRejectedValueOnce(new Error("broken"));
  async function* consult() {
    yield "Wait";
    yield (await inner.generate(ask())).text;
  }
  const tools = { fail: tool({ inputSchema, execute }), consult: tool({ inputSchema, execute: consult }) };
  const agent = durable(new ToolLoopAgent({ ...shop(file), tools }), { budget });
  const run = await start(
    async () =>
      (
        await agent.generate(
          ask([
            ["fail", {}],
            ["consult", {}],
          ]),
        )
      ).text,
  );
  expect(await run.result()).toMatch(/^Done Done (Error: )?broken$/);
  expect([await spent(), execute.mock.calls.length]).toEqual([30, 2]);
});

test("a handler without steps and a wrong option are refused", async () => {
  const { leasehold, client, file } = await world();
  await leasehold.start(worker().on("t", (_) => durable(generateText)({ ...shop(file), ...ask() })));
  await expect((await client.submit("t", null)).result()).rejects.toMatchObject({ category: "step_refused" });
  expect(() => durable(generateText, { buget: budget } as object)).toThrow('no option "buget"');
});

test("the manual", async () => {
  const { leasehold, client, file } = await world();
  await client.createBudget("tokens", { limits: { tokens: 100_000 } });
  const path = join(root, "interop/generated/manual.ts");
  writeFileSync(path, /^```ts\n(.*?)^```/ms.exec(readFileSync(join(root, "../../docs/agents.md"), "utf8"))![1]!);
  vi.stubGlobal("model", shop(file).model).stubGlobal("bank", { refund: String });
  await leasehold.start(((await import(path)) as { worker: Worker }).worker);
  const run = await client.submit("answer", ask([REFUND]).prompt);
  await run.approve("support/refund/c0/approval");
  expect(await run.result()).toBe("Done 5");
});
