// Parallel runs with one prompt find their own steps. Python's test_parallel_agents.py has the long version.
import { APICallError, generateText, simulateReadableStream, smoothStream, streamText, ToolLoopAgent } from "ai";
import { MockLanguageModelV4 } from "ai/test";
import { Client, currentStep, type Steps, Transient } from "leasehold";
import { durable } from "leasehold/ai";
import { expect, onTestFinished, test, vi } from "vitest";
import { z } from "zod";
import type * as Stored from "../src/agents/stored-runs.js";
import type { RunningStep } from "../src/steps/tries.js";
import { engine, root, signal, worker } from "./rig.js";

const { StoredRuns } = (await import(`${root}dist/agents/stored-runs.js`)) as typeof Stored;

const CUSTOMERS = ["ann", "bob", "cy"];
const prompt = "Summarise my account";
const usage = { inputTokens: { total: 7 }, outputTokens: { total: 3 } };
const finish = { usage, finishReason: { unified: "stop" }, warnings: [] };

interface Variant {
  question?: string;
  modelId?: string;
  options?: unknown;
  toolsContext?: unknown;
  isLimited?: boolean;
  isFunction?: boolean;
}

async function ask(text: string, variant: Variant): Promise<string> {
  const { question = prompt, modelId, options, toolsContext, isLimited } = variant;
  const limit = new APICallError({ message: "Slow down", url: "", requestBodyValues: {}, statusCode: 429 });
  const response = { ...finish, content: [{ type: "text", text }] } as never;
  const doGenerate = () => (isLimited ? Promise.reject(limit) : Promise.resolve(response));
  const model = new MockLanguageModelV4({ modelId, doGenerate });
  if (variant.isFunction) return (await durable(generateText, { stream: false })({ model, prompt })).text;

  const agent = new ToolLoopAgent({ model, toolsContext: toolsContext as never });
  return (await durable(agent, { stream: false }).generate({ prompt: question, options: options as never })).text;
}

/** Starts each agent as 0.6.0 does, which has no rule for parallel runs. Later runs see that in the journal. */
function useOldJournal(): void {
  // eslint-disable-next-line @typescript-eslint/unbound-method -- It is called with its object.
  const { areChecked } = StoredRuns.prototype;
  const spy = vi.spyOn(StoredRuns.prototype, "areChecked").mockImplementation(function (this: Stored.StoredRuns) {
    return this.hasStarted && areChecked.call(this);
  });
  onTestFinished(() => spy.mockRestore());
}

async function play(handler: (run: number, steps: Steps) => PromiseLike<unknown>) {
  const server = await engine();
  const own = worker();
  let runs = 0;
  await server.start(own.on("t", async (_, steps) => handler(++runs, steps)));
  const result = await (await server.client.submit("t", null)).result();
  return { result, log: own.lines.join("\n") };
}

test.for(["options", "modelId", "nothing"])("the first branch answers last, and differs in %s", async (differs) => {
  if (differs === "nothing") useOldJournal();
  const { result } = await play((run) =>
    Promise.all(CUSTOMERS.map((name) => ask(name + run, { [differs]: name, isLimited: name === "ann" && run === 1 }))),
  );
  expect(result).toEqual(["ann2", "bob1", "cy1"]);
});

test.for(["options", "modelId"])("a new run that starts first lets the others claim theirs by %s", async (differs) => {
  const { result } = await play(async (run, steps) => {
    const names = run === 1 ? ["cy", "bob"] : CUSTOMERS;
    const answers = await Promise.all(names.map((name) => ask(name + run, { [differs]: name })));
    await steps.sleep("later", { minutes: 1 });
    return answers;
  });
  expect(result).toEqual(["ann2", "bob1", "cy1"]);
});

test.for(["modelId", "question"])("a deploy of a new %s keeps each answer with its customer", async (changed) => {
  const { result, log } = await play(async (run, steps) => {
    const names = run === 1 ? ["cy", "bob"] : CUSTOMERS;
    const answers = await Promise.all(names.map((name) => ask(name + run, { options: name, [changed]: `v${run}` })));
    await steps.sleep("later", { minutes: 1 });
    return answers;
  });
  expect(result).toEqual(["ann2", "bob1", "cy1"]);
  expect(log.includes("different prompt")).toBe(changed === "question");
});

test("a deploy in the middle of a loop keeps the order of its answers", async () => {
  const { result } = await play(async (run, steps) => {
    const answers = [];
    for (const day of ["monday", "tuesday"]) {
      answers.push(await ask(day, { modelId: run === 1 ? "old" : "new" }));
      await steps.sleep(day, { minutes: 1 });
    }
    return answers;
  });
  expect(result).toEqual(["monday", "tuesday"]);
});

test("a run whose calls went to another run parks", async () => {
  const played = play(async (run, steps) => {
    if (run > 1) await ask("ann", { options: "ann" });
    await ask("bob", { options: "bob" });
    await steps.sleep("later", { minutes: 1 });
  });
  await expect(played).rejects.toThrow("already used by a run with different input");
});

/** Returns what `work` gives after a wait. */
async function resumed(work: (run: number, steps: Steps) => Promise<unknown>): Promise<unknown> {
  const { result } = await play(async (run, steps) => {
    const answers = await work(run, steps);
    await steps.sleep("later", { minutes: 1 });
    return answers;
  });
  return result;
}

/** Runs a branch for each customer. Outside I/O lets them start in the reverse order after the first run. */
function reversing(run: number, steps: Steps, work: (name: string) => Promise<unknown>) {
  const branch = async (name: string, at: number) => {
    for (let turns = run === 1 ? at : 2 - at; turns > 0; turns--) await steps.busy(new Promise(setImmediate));
    return work(name);
  };
  return Promise.all(CUSTOMERS.map(branch));
}

test.for([false, true])("branches with equal input keep their answers, with generateText: %s", async (isFunction) => {
  useOldJournal();
  const answers = await resumed((run, steps) => reversing(run, steps, (name) => ask(name + run, { isFunction })));
  expect(answers).toEqual(["ann1", "bob1", "cy1"]);
});

test("branches that repeat an equal input in another order park", async () => {
  useOldJournal();
  const twice = async (name: string) => [await callTool(() => name), await callTool(() => name)];
  await expect(resumed((run, steps) => reversing(run, steps, twice))).rejects.toThrow("parallel run with equal input");
});

test("equal runs without tools park too if a hook may change their instructions", async () => {
  useOldJournal();
  const prepared = (text: string) => {
    const model = new MockLanguageModelV4({ doGenerate: { ...finish, content: [{ type: "text", text }] } as never });
    return durable(generateText, { stream: false })({ model, prompt, prepareStep: () => ({ instructions: text }) });
  };
  const twice = async (name: string) => [(await prepared(name)).text, (await prepared(name)).text];
  await expect(resumed((run, steps) => reversing(run, steps, twice))).rejects.toThrow("parallel run with equal input");
});

/** Returns `text` from `streamText`, whose branch is unknown. */
async function streamed(text: string, hasTool: boolean, before?: () => Promise<unknown>): Promise<unknown> {
  const call = { type: "tool-call", toolCallId: "c", toolName: "tool", input: "{}" };
  const chunks = [...(hasTool ? [call] : []), { type: "finish", ...finish }] as never[];
  const doStream = async () => (await before?.(), { stream: simulateReadableStream({ chunks }) });
  const tools = { tool: { inputSchema: z.object({}), execute: () => text } };
  const result = durable(streamText)({ model: new MockLanguageModelV4({ doStream }), prompt, tools });
  return (await result.toolResults)[0]?.output ?? "sample";
}

test.for(["in one turn", "in a row", "after a step", "after a run", "after I/O", "after I/O without tools"])(
  "equal runs whose branches are unknown start %s",
  async (when) => {
    useOldJournal();
    const hasTool = !when.endsWith("without tools");
    const answers = resumed(async (run, steps) => {
      const hasStarted = signal();
      const first = streamed(`ann${run}`, hasTool, when === "in a row" ? undefined : () => hasStarted);
      if (when === "in a row") await first;
      if (when === "after a step") await steps.run("load", () => 1);
      if (when === "after a run") await streamed("cy", hasTool);
      if (when.includes("I/O")) await steps.busy(new Promise(setImmediate));
      hasStarted.resolve();
      return Promise.all([first, streamed(`bob${run}`, hasTool)]);
    });

    if (when === "after I/O") await expect(answers).rejects.toThrow(/Misuse.*parallel run with equal input/);
    else expect(await answers).toEqual(hasTool ? ["ann1", "bob1"] : ["sample", "sample"]);
  },
);

test.for([undefined, "own"])("a deploy that changes and moves a run named %s does not repeat it", async (name) => {
  const answers = resumed((run) => {
    const added = run === 1 ? [] : [Promise.resolve("new")];
    return Promise.all([...added, callTool(() => run, `v${run}`, name)]);
  });
  if (name) expect(await answers).toEqual(["new", 1]);
  else await expect(answers).rejects.toThrow(/Misuse.*restore its position/);
});

test("a deploy that moves a branch keeps its answer", async () => {
  const answers = await resumed((run) => {
    const added = run === 1 ? [] : [Promise.resolve("new")];
    return Promise.all([...added, ask(`ann${run}`, {})]);
  });
  expect(answers).toEqual(["new", "ann1"]);
});

test.for([false, true])("a new run does not take the answer of a blocked branch, equal input: %s", async (isEqual) => {
  const answers: unknown[] = [];
  const played = resumed(async (run) => {
    const lock = signal();
    const branch = async (name: string) => {
      if (name === "bob") await lock;
      if (name === "bob" || run > 1) answers.push(await callTool(() => name, isEqual ? undefined : name));
      lock.resolve();
    };
    await Promise.all(["ann", "bob"].map(branch));
  });
  await expect(played).rejects.toThrow(/Misuse.*has not reached the agent yet, or has moved/);
  expect(answers).toEqual(["bob"]);
});

/** Runs an agent that calls `execute` once, and returns the result of that tool. */
async function callTool(execute: () => unknown, context?: string, name?: string): Promise<unknown> {
  const content = [{ type: "tool-call", toolCallId: "c", toolName: "tool", input: "{}" }];
  const model = new MockLanguageModelV4({ doGenerate: { ...finish, content } as never });
  const tools = { tool: { inputSchema: z.object({}), execute } };
  const settings = { model, prompt, tools, toolsContext: { tool: context } as never };
  return (await durable(generateText, { stream: false, name })(settings)).toolResults[0]!.output;
}

test.for([
  ["modelId", ["bob"], ["ann2", "bob1"]],
  ["toolsContext", ["bob"], ["ann2", "bob1"]],
  ["nothing", ["bob", "ann"], ["ann2", "bob2"]],
  ["nothing", ["bob"], ["ann3", "bob3"]],
] as const)("a retried tool keeps apart agents that differ in %s, after %j", async ([differs, first, expected]) => {
  const { result } = await play((run) =>
    callTool(async () => {
      const answers = [];
      for (const name of run === 1 ? first : ["ann", "bob"]) {
        answers.push(await ask(name + run, { [differs]: name }).catch(() => "failed"));
      }
      if (run === 1) throw new Transient("busy");
      return answers;
    }),
  );
  expect(result).toEqual(expected);
});

test("the tools of inner agents keep their keys in any order", async () => {
  const keys: unknown[] = [];
  await play((run, steps) =>
    steps.run("both", async () => {
      for (const name of run === 1 ? ["ann", "bob"] : ["bob", "ann"]) {
        keys.push(await callTool(() => currentStep()!.idempotencyKey(), name));
      }
      if (run === 1) throw new Transient("busy");
    }),
  );
  expect(new Set(keys).size).toBe(2);
  expect(keys.slice(2)).toEqual([keys[1], keys[0]]);
});

test.for(["equal", "new", "new and named"])("%s inner agents of a child never swap their keys", async (kind) => {
  const keys = new Map<string, string[]>();
  const inner = (name: string) => {
    const tool = () => {
      const pair = [currentStep()!.idempotencyKey(), (currentStep() as RunningStep).journalKey()];
      keys.set(name + pair.join(), pair);
    };
    return callTool(tool, kind === "equal" ? undefined : name, kind.endsWith("named") ? name : undefined);
  };
  const both = async ({ retryCount }: { retryCount: number }) => {
    const lock = signal();
    const branch = async (name: string, at: number) => {
      if (at !== retryCount) await lock;
      if (kind === "equal" || at <= retryCount) await inner(name);
      lock.resolve();
    };
    await Promise.all(["ann", "bob"].map(branch));
    if (retryCount === 0) throw new Transient("busy");
  };

  const server = await engine();
  const own = worker().on("child", (_, steps) => steps.run("both", both));
  await server.start(own.on("t", (_, steps) => steps.call("child", "child", null)));
  const result = (await server.client.submit("t", null)).result();
  await (kind === "new" ? expect(result).rejects.toThrow(/Misuse.*another inner agent/) : result);
  expect([keys.size, new Set([...keys.values()].flat()).size]).toEqual(kind === "new" ? [1, 2] : [2, 4]);
});

test.for([undefined, true])("smoothStream warns unless stream is set: %s", async (stream) => {
  const parts = [
    { type: "text-start", id: "t" },
    { type: "text-delta", id: "t", delta: "Done" },
    { type: "text-end", id: "t" },
    { type: "finish", ...finish },
  ];
  const model = new MockLanguageModelV4({ doStream: { stream: simulateReadableStream({ chunks: parts as never[] }) } });
  const agent = durable(new ToolLoopAgent({ model }), { stream });
  const call = { prompt, experimental_transform: smoothStream() as never };
  const { result, log } = await play(async () => (await agent.stream(call)).text);
  expect([result, log.includes("set stream: true")]).toEqual(["Done", !stream]);
});

/** Answers tickets with an agent whose tool knows the ticket, and records the calls. */
function desk() {
  const refunds: string[] = [];
  const content = [{ type: "tool-call", toolCallId: "c", toolName: "refund", input: "{}" }];
  const model = new MockLanguageModelV4({ doGenerate: { ...finish, content } as never });
  const answer = async (ticket: string, { isNamed = false, question = prompt, isDynamic = false }) => {
    const tools = { refund: { inputSchema: z.object({}), execute: () => (refunds.push(ticket), ticket) } };
    const prepareStep = isDynamic ? () => ({ instructions: ticket }) : undefined;
    const agent = durable(generateText, { stream: false, ...(isNamed && { name: ticket }) });
    const { toolResults } = await agent({ model, prompt: question, tools, prepareStep });
    return `${ticket}:${String(toolResults[0]!.output)}`;
  };
  return { answer, calls: () => [model.doGenerateCalls.length, refunds.toSorted().join("")] };
}

/** Starts a branch for each ticket once the earlier ones in `order` have finished, as outside I/O might. */
function inTurn<T>(tickets: string, order: string, work: (ticket: string) => Promise<T>): Promise<T[]> {
  const done = new Map([...order].map((ticket) => [ticket, signal()]));
  const branch = async (ticket: string) => {
    await done.get(order[order.indexOf(ticket) - 1]!);
    const answer = await work(ticket);
    done.get(ticket)!.resolve();
    return answer;
  };
  return Promise.all([...tickets].map(branch));
}

/** Returns the result of `work`, which first parks `times` times for `reason`. */
async function afterParking(reason: string, times: number, work: (run: number) => Promise<unknown>) {
  const server = await engine();
  let runs = 0;
  const handler = async (_: unknown, steps: Steps) => {
    const answers = await work(++runs);
    await steps.call("later", "pause", null);
    return answers;
  };
  // The worker runs outside the test kit, which would throw at a park.
  await worker({ url: server.url })
    .on("t", handler)
    .on("pause", () => null)
    .start();
  const execution = await new Client({ url: server.url }).submit("t", null);
  const result = await execution.result();
  const parks = (await execution.steps()).filter(({ category }) => category === "step_misused");
  expect(parks.map((park) => park.reason)).toEqual(Array(times).fill(expect.stringContaining(reason)));
  return result;
}

test.for([false, true])("branches that share a queue need names for computed instructions: %s", async (isNamed) => {
  const { answer, calls } = desk();
  const answers = resumed((run) => {
    const queue = ["a", "b"];
    return inTurn("xy", run === 1 ? "xy" : "yx", () => answer(queue.shift()!, { isNamed, isDynamic: true }));
  });
  if (isNamed) expect(await answers).toEqual(["b:b", "a:a"]);
  else await expect(answers).rejects.toThrow("a hook may change its instructions; give each run its own name");
  expect(calls()).toEqual(isNamed ? [2, "ab"] : [0, ""]);
});

test("equal input parks every branch until the runs have names", async () => {
  const { answer, calls } = desk();
  const seen = new Set<string>();
  const answers = await afterParking("another run has equal input", 2, (run) => {
    const queue = run === 2 ? ["b", "a"] : ["a", "b"];
    return inTurn("xy", "xy", async () => {
      const text = await answer(queue.shift()!, { isNamed: run > 2 });
      seen.add(text);
      return text;
    });
  });
  expect([answers, [...seen], calls()]).toEqual([
    ["a:a", "b:b"],
    ["a:a", "b:b"],
    [2, "ab"],
  ]);
});

test("a time in the prompt parks until the runs have names", async () => {
  const { answer, calls } = desk();
  const answers = await afterParking("its input differs from the stored input", 1, (run) =>
    Promise.all(["a", "b"].map((ticket) => answer(ticket, { isNamed: run > 2, question: `${run} ${ticket}` }))),
  );
  expect([answers, calls()]).toEqual([
    ["a:a", "b:b"],
    [2, "ab"],
  ]);
});

test.for([
  ["parallel", "equal"],
  ["parallel", "different"],
  ["sequential", "equal"],
  ["sequential", "different"],
])("adding names to %s runs with %s input keeps the stored runs", async ([order, input]) => {
  useOldJournal();
  const { answer, calls } = desk();
  const { result } = await play(async (run, steps) => {
    const tickets = run === 1 ? "ab" : "abc";
    const work = (ticket: string) => answer(ticket, { isNamed: run > 1, question: input === "equal" ? "Hi" : ticket });
    const answers = order === "parallel" ? await inTurn(tickets, tickets, work) : [];
    if (order === "sequential") for (const ticket of tickets) answers.push(await work(ticket));
    await steps.sleep("first", { minutes: 1 });
    await steps.sleep("second", { minutes: 1 });
    return answers;
  });
  expect([result, calls()]).toEqual([
    ["a:a", "b:b", "c:c"],
    [3, "abc"],
  ]);
});

test("a new named run leaves an unnamed branch its steps", async () => {
  const { answer, calls } = desk();
  const answers = await resumed((run) =>
    inTurn(
      "ab",
      "ba",
      async (ticket) => (run > 1 || ticket === "a") && answer(ticket, { isNamed: ticket === "b", question: ticket }),
    ),
  );
  expect([answers, calls()]).toEqual([
    ["a:a", "b:b"],
    [2, "ab"],
  ]);
});

test("a named run that is inserted takes no answer to another prompt", async () => {
  const { answer, calls } = desk();
  const answers = resumed(async (run) => {
    if (run > 1) await answer("b", { isNamed: true, question: "b" });
    await answer("a", { question: "a" });
  });
  await expect(answers).rejects.toThrow("is either new, or continues an unnamed run");
  expect(calls()).toEqual([1, "a"]);
});
