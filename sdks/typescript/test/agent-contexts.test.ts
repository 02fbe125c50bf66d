// After a retry or a resume, a context has the plain agent's value, or the agent fails with `step_refused`.
import { ToolLoopAgent } from "ai";
import { MockLanguageModelV4 } from "ai/test";
import { type Steps, task, Transient } from "leasehold";
import { durable } from "leasehold/ai";
import { expect, test } from "vitest";
import { z } from "zod";
import { engine, until, worker } from "./rig.js";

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
    const context = { cart: { cents: 0 }, notes: 0, items: undefined as number[] | undefined, last: "none" };
    if (!scripts.tea!.includes("open")) context.items = [];
    const follow = async (script: string) => {
      for (const action of script.split(" ")) {
        if (action === "add") context.cart.cents += 100;
        if (action === "replace") context.cart = { cents: context.cart.cents + 100 };
        if (action === "open") context.items ??= [];
        if (action === "list") context.items!.push(script.length);
        if (action === "mark") context.last = `(${script})`;
        if (action === "note") context.notes++;
        if (action === "wait") await turn().then(turn).then(turn);
        if (action === "fail" && ++failures === 1) throw new Transient("busy");
      }
    };

    const bodies = Object.entries(scripts).map(([name, script]) => [name, () => follow(script)] as const);
    await callAll(context, Object.fromEntries(bodies));
    // A hole in the array gives NaN.
    return context.cart.cents + [...(context.items ?? [])].reduce((sum, item) => sum + 100 * Math.sign(item), 0);
  });
}

test.for([
  { tea: "add wait wait fail", jam: "add wait" },
  { tea: "add wait fail", jam: "add wait wait" },
  { tea: "add wait fail", jam: "replace" },
  { tea: "wait add wait wait fail", jam: "wait wait add" },
])("a change that a parallel tool stored is not made twice: $tea, $jam", async (scripts) => {
  expect(await shop(scripts)).toEqual(refused("may have changed its context twice (cart)"));
});

test.for([
  { tea: "add wait", jam: "add wait wait fail" },
  { tea: "wait fail add", jam: "add" },
  { tea: "wait fail add", jam: "wait wait add" },
  { tea: "add add wait wait fail", jam: "wait note" },
  { tea: "wait wait wait fail add", jam: "wait add" },
  { tea: "wait add add fail", jam: "wait wait" },
  { tea: "wait add add wait wait fail", jam: "wait wait" },
  { tea: "list wait wait fail", jam: "wait list" },
  { tea: "wait open wait wait fail list", jam: "wait wait list" },
  { tea: "mark wait wait fail add", jam: "wait mark add" },
])("a retry gives the plain agent's value: $tea, $jam", async (scripts) => {
  expect(await shop(scripts)).toBe(200);
});

test("a retry undoes its entry in a map that a parallel tool stored", async () => {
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
  expect(result).toBe(1);
});

test("a retry does not drop a value that a parallel tool has set too", async () => {
  const result = await play(async (run) => {
    const context = { isSent: false };
    const mail = async () => {
      if (run > 1) return;
      await turn().then(turn);
      context.isSent = true;
      for (let turns = 0; turns < 8; turns++) await turn();
      throw new Transient("busy");
    };
    const text = async () => {
      while (!context.isSent) await turn();
      context.isSent = true;
    };
    await callAll(context, { mail, text });
    return context;
  });
  expect(result).toEqual(refused("may have undone a parallel tool's change (isSent)"));
});

test("a resume does not overwrite what another execution has written to a shared object", async () => {
  const server = await engine();
  const shared = { calls: 0, names: [] as unknown[] };
  const seen = new Set<unknown>();
  const own = worker().on("t", async (name, steps) => {
    const context = { shared, seen, cents: 0 };
    await callAll(context, { add: () => [shared.calls++, shared.names.push(name), seen.add(name), context.cents++] });
    if (name === "ann") await steps.call("other", "t", "bob");
    return context.cents;
  });

  await server.start(own);
  expect(await (await server.client.submit("t", "ann")).result()).toBe(1);
  expect([shared, seen.size]).toEqual([{ calls: 2, names: ["ann", "bob"] }, 2]);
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
  expect(result).toBe(5);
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

test.for(["before", "after"])("a try that fails %s a tool of another execution returns is undone", async (time) => {
  const server = await engine();
  const stock = { tea: 0, jam: 0 };
  const events = new Set<string>();
  const happened = (event: string) => until(() => void expect(events).toContain(event));

  // The worker of the test kit would begin a new run for each try.
  const order = task<"tea" | "jam", number>("order", { stepDefaults: { backoff: { initial: { milliseconds: 1 } } } });
  const own = worker({ url: server.url }).on(order, async (item, _steps) => {
    const cart = { cents: 0 };
    const add = async () => {
      const isRetry = events.has(item);
      await turn();
      cart.cents += 100;
      stock[item]--;
      events.add(item);

      if (item === "jam") return happened(time === "before" ? "tea done" : "tea");
      await happened(time === "before" ? "jam" : "jam done");
      if (!isRetry) throw new Transient("busy");
    };
    await callAll({ cart, stock }, { add });
    events.add(`${item} done`);
    return cart.cents;
  });

  await own.start();
  const runs = [await server.client.submit(order, "tea"), await server.client.submit(order, "jam")];
  for (const run of runs) await until(async () => expect((await run.status()).public_state).toBe("completed"));
  expect([await runs[0]!.result(), await runs[1]!.result(), stock]).toEqual([100, 100, { tea: -1, jam: -1 }]);
});
