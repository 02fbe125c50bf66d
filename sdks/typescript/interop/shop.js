// An agent on an offline model. `node shop.js FILE BUDGET` is a worker that notes each call in that file.
import { appendFileSync, readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { tool, ToolLoopAgent } from "ai";
import { MockLanguageModelV4 } from "ai/test";
import { currentStep, Worker } from "leasehold";
import { durable } from "leasehold/ai";
import { z } from "zod";

/** The prompt lists the tool calls of each turn, and the last turn repeats the tools' results. */
function* respond(prompt) {
  const calls = JSON.parse(prompt[0].content[0].text)[prompt.filter(({ role }) => role === "assistant").length];
  for (const [at, [toolName, input]] of (calls ?? []).entries()) {
    yield { type: "tool-call", toolCallId: `c${at}`, toolName, input: JSON.stringify(input) };
  }
  if (!calls) {
    const results = prompt.flatMap(({ role, content }) => (role === "tool" ? content : []));
    const words = results.map(({ output }) => ` ${output.value ?? output.type}`).sort();
    yield { type: "text-start", id: "t" };
    for (const delta of ["Done", ...words]) yield { type: "text-delta", id: "t", delta };
    yield { type: "text-end", id: "t" };
  }
  const usage = { inputTokens: { total: 7 }, outputTokens: { total: 3 } };
  yield { type: "finish", usage, finishReason: { unified: calls ? "tool-calls" : "stop" } };
}

/**
 * @param {string} file
 * @param {object[][]} preludes The parts with which the first responses begin.
 */
export function shop(file, preludes = []) {
  const note = (text) => (appendFileSync(file, `${text} ${currentStep()?.idempotencyKey()}\n`), text);
  const doStream = async ({ prompt }) => {
    note("model");
    return { stream: ReadableStream.from([...(preludes.shift() ?? []), ...respond(prompt)]) };
  };
  const doGenerate = async ({ prompt }) => {
    note("model");
    return { ...[...respond(prompt)].at(-1), content: [{ type: "text", text: "Done" }], warnings: [] };
  };
  const hangsOnce = async () => {
    const isFirst = !readFileSync(file, "utf8").includes("slow");
    note("slow");
    return isFirst ? new Promise(() => {}) : "slow";
  };
  const tools = {
    slow: tool({ inputSchema: z.object({}), execute: hangsOnce }),
    look: tool({ inputSchema: z.object({ item: z.string() }), execute: ({ item }) => note(item) }),
    refund: tool({
      inputSchema: z.object({ cents: z.number() }),
      needsApproval: true,
      execute: ({ cents }) => note(`refund:${cents}`),
    }),
  };
  return {
    id: "shop",
    model: new MockLanguageModelV4({ doStream, doGenerate }),
    tools,
    telemetry: { isEnabled: false },
  };
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const agent = durable(new ToolLoopAgent(shop(process.argv[2])), { budget: process.argv[3] });
  // eslint-disable-next-line no-unused-vars -- The parameter declares that the handler has steps.
  const handler = async (turns, steps) => (await agent.generate({ prompt: JSON.stringify(turns) })).text;
  await new Worker("shop").on("t", handler).run();
}
