// Parallel runs with one prompt find their own steps. Python's test_parallel_agents.py has the long version.
import { APICallError, simulateReadableStream, smoothStream, ToolLoopAgent } from "ai";
import { MockLanguageModelV4 } from "ai/test";
import { type Steps, Transient } from "leasehold";
import { durable } from "leasehold/ai";
import { expect, test } from "vitest";
import { z } from "zod";
import { engine, worker } from "./rig.js";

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
}

async function ask(text: string, variant: Variant): Promise<string> {
  const { question = prompt, modelId, options, toolsContext, isLimited } = variant;
  const limit = new APICallError({ message: "Slow down", url: "", requestBodyValues: {}, statusCode: 429 });
  const response = { ...finish, content: [{ type: "text", text }] } as never;
  const doGenerate = () => (isLimited ? Promise.reject(limit) : Promise.resolve(response));
  const model = new MockLanguageModelV4({ modelId, doGenerate });
  const agent = new ToolLoopAgent({ model, toolsContext: toolsContext as never });
  return (await durable(agent, { stream: false }).generate({ prompt: question, options: options as never })).text;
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
  const { result, log } = await play((run) =>
    Promise.all(CUSTOMERS.map((name) => ask(name + run, { [differs]: name, isLimited: name === "ann" && run === 1 }))),
  );
  expect(result).toEqual(["ann2", "bob1", "cy1"]);
  expect(log.includes("equal input")).toBe(differs === "nothing");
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
  expect(log).toContain(changed === "modelId" ? "different settings or context" : "prompt");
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

test("a run whose calls went to another run fails the handler", async () => {
  const played = play(async (run, steps) => {
    if (run > 1) await ask("ann", { options: "ann" });
    await ask("bob", { options: "bob" });
    await steps.sleep("later", { minutes: 1 });
  });
  await expect(played).rejects.toThrow("went to a run with different input");
});

test.for(["modelId", "toolsContext"])("a retried tool does not mix up agents that differ in %s", async (differs) => {
  const played = play(async (run) => {
    const execute = async () => {
      const first = run > 1 && (await ask(`ann${run}`, { [differs]: "ann" }));
      const second = await ask(`bob${run}`, { [differs]: "bob" });
      if (run === 1) throw new Transient("busy");
      return [first, second];
    };
    const content = [{ type: "tool-call", toolCallId: "c", toolName: "both", input: "{}" }];
    const response = { ...finish, content: run === 1 ? content : [] };
    const model = new MockLanguageModelV4({ doGenerate: response as never });
    const agent = new ToolLoopAgent({ model, tools: { both: { inputSchema: z.object({}), execute } } });
    return (await durable(agent, { stream: false }).generate({ prompt })).steps[0]!.toolResults[0]!.output;
  });
  if (differs === "modelId") expect((await played).result).toEqual(["ann2", "bob1"]);
  else await expect(played).rejects.toThrow("went to a run with different input");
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
