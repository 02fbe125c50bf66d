// Asks one question for three customers. Python's test_parallel_agents.py bundles this worker with each release.
import { createOpenAI } from "@ai-sdk/openai";
import { tool, ToolLoopAgent } from "ai";
import { currentStep, Worker } from "leasehold";
import { durable } from "leasehold/ai";
import { z } from "zod";

async function ask({ id, differs }, steps, customer) {
  const baseURL = `${process.argv[2]}/${id}/${customer}`;
  const post = async (path, body) =>
    (await fetch(baseURL + path, { method: "POST", body: JSON.stringify(body) })).text();
  const account = tool({
    inputSchema: z.object({}),
    execute: () => post("/tool", { key: currentStep().idempotencyKey() }),
  });

  const own = { model: "m", context: "shared", [differs]: customer };
  const model = createOpenAI({ baseURL, apiKey: "none" }).chat(own.model);
  const agent = durable(new ToolLoopAgent({ id: "shop", model, tools: { account } }), { stream: false });
  const result = await agent.generate({ prompt: "Summarise my account", options: own.context });
  await steps.run(customer, () => post("/done", {}));
  return [result.text, result.totalUsage.totalTokens];
}

await new Worker("customers", { slots: 100, stepDefaults: { backoff: { initial: { seconds: 60 } } } })
  .on("customers", (input, steps) => Promise.all(["ann", "bob", "cy"].map((name) => ask(input, steps, name))))
  .run();
