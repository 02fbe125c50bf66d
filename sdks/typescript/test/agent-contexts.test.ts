// After a retry or a resume, a context has the plain agent's value, or the agent fails with `step_refused`.
import { ToolLoopAgent } from "ai";
import { MockLanguageModelV4 } from "ai/test";
import { type Steps, Transient } from "leasehold";
import { durable } from "leasehold/ai";
import { expect, test } from "vitest";
import { z } from "zod";
import { engine, worker } from "./rig.js";

const usage = { inputTokens: { total: 7 }, outputTokens: { total: 3 } };
const turn = () => new Promise(setImmediate);
const refused = (text: string) => ({ category: "step_refused", message: expect.stringContaining(text) as string });

/** Runs an agent that calls all these tools in parallel, with one context. */
async function callAll(context: object, bodies: Record<string, () => unknown>): Promise<void> {
  const names = Object.keys(bodies);
  const calls = names.map((name) => ({ type: "tool-call", toolCallId: name, toolName: name, input: "{}" }));
  const model = new MockLanguageModelV4({
    doGenerate: ({ prompt }) => {
      const content = prompt.length === 1 ? calls : [];
      return Promise.resolve({ usage, finishReason: { unified: "stop" }, warnings: [], content } as never);
    },
  });

  const tools = Object.fromEntries(names.map((name) => [name, { inputSchema: z.object({}), execute: bodies[name]! }]));
  const toolsContext = Object.fromEntries(names.map((name) => [name, context])) as never;
  await durable(new ToolLoopAgent({ model, tools, toolsContext }), { stream: false }).generate({ prompt: "Hi" });
}

/** Returns the handler's result after a resume, or the agent's error. */
async function play(handler: (run: number) => Promise<unknown>): Promise<unknown> {
  const server = await engine();
  let runs = 0;
  const resuming = async (_: unknown, steps: Steps) => {
    const result = await handler(++runs).catch(({ category, message }: Transient) => ({ category, message }));
    await steps.sleep("later", { minutes: 1 });
    return result;
  };
  await server.start(worker().on("t", resuming));
  return (await server.client.submit("t", null)).result();
}

/** Each tool follows a script of actions. Only the first `fail` throws. */
function shop(scripts: Record<string, string>): Promise<unknown> {
  let failures = 0;
  return play(async () => {
    const context = { cart: { cents: 0 }, notes: 0 };
    const follow = async (script: string) => {
      for (const action of script.split(" ")) {
        if (action === "add") context.cart.cents += 100;
        if (action === "replace") context.cart = { cents: context.cart.cents + 100 };
        if (action === "note") context.notes++;
        if (action === "wait") await turn().then(turn).then(turn);
        if (action === "fail" && ++failures === 1) throw new Transient("busy");
      }
    };

    const bodies = Object.entries(scripts).map(([name, script]) => [name, () => follow(script)] as const);
    await callAll(context, Object.fromEntries(bodies));
    return context.cart.cents;
  });
}

test.for([
  { tea: "add wait wait fail", jam: "add wait" },
  { tea: "add wait fail", jam: "add wait wait" },
  { tea: "add wait fail", jam: "replace" },
  { tea: "wait add wait wait fail", jam: "wait wait add" },
  { tea: "wait add fail", jam: "wait wait" },
])("a change that a parallel tool stored is not made twice: $tea, $jam", async (scripts) => {
  expect(await shop(scripts)).toEqual(refused("may have changed its context twice (cart)"));
});

test.for([
  { tea: "add wait", jam: "add wait wait fail" },
  { tea: "wait fail add", jam: "add" },
  { tea: "wait fail add", jam: "wait wait add" },
  { tea: "add add wait wait fail", jam: "wait note" },
])("a try that left no change is retried: $tea, $jam", async (scripts) => {
  expect(await shop(scripts)).toBe(200);
});

test("a map is stored as a whole, with the entries of an unfinished tool", async () => {
  const result = await play(async (run) => {
    const counts = new Map<string, number>();
    const add = (item: string) => counts.set(item, (counts.get(item) ?? 0) + 1).size;
    const tea = async () => {
      add("tea");
      await turn().then(turn).then(turn);
      if (run === 1) throw new Transient("busy");
    };
    await callAll({ counts }, { tea, jam: () => add("jam") });
    return counts.get("tea");
  });
  expect(result).toEqual(refused("twice (counts)"));
});

test("a stored value replaces a different initial value", async () => {
  const result = await play(async (run) => {
    const context = { time: run * 1000 };
    await callAll(context, { set: () => (context.time = 5) });
    return context.time;
  });
  expect(result).toBe(5);
});

test("an inner agent's number is not added to a different initial value", async () => {
  const result = await play(async (run) => {
    const context = { time: run * 1000 };
    const expert = async () => {
      await callAll(context, { set: () => (context.time = 5) });
      if (run === 1) throw new Transient("busy");
    };
    await callAll(context, { expert });
    return context.time;
  });
  expect(result).toEqual(refused("compute the initial value in a step"));
});

test("a change to an object that is missing after a resume is not dropped", async () => {
  const result = await play(async (run) => {
    const context = { order: run === 1 ? { cents: 0 } : null };
    await callAll(context, { set: () => (context.order!.cents = 5) });
    return context;
  });
  expect(result).toEqual(refused("compute the initial value in a step"));
});

test("a tool may change an object that a slower tool created", async () => {
  const result = await play(async () => {
    const context: { items?: string[] } = {};
    const add = (item: string) => (context.items ??= []).push(item);
    await callAll(context, { tea: () => (add("tea"), turn().then(turn).then(turn)), jam: () => add("jam") });
    return context.items;
  });
  expect(result).toEqual(["tea", "jam"]);
});
