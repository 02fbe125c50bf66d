// Plays a row of `tests/agents` plain and durable, and has the judge there compare the plays.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { createInterface } from "node:readline";
import * as ai from "ai";
import * as leasehold from "leasehold";
import { durable } from "leasehold/ai";
import type { Engine } from "leasehold/testing";
import { afterAll, expect, onTestFinished } from "vitest";
import { engine, recorder, root, until } from "../rig.js";
import * as contexts from "./contexts.js";
import * as features from "./features.js";
import * as shop from "./shop.js";
import { type Case, type Sdk, Twin } from "./twin.js";

const REPLAYS_MAX = 3;

const agents: Record<string, (twin: Twin) => Promise<unknown>> = {
  ...shop.agents,
  ...features.agents,
  ...contexts.agents,
};

export const sdk: Sdk = { ...leasehold, durable };

async function call<T>(url: string, body?: object): Promise<T> {
  const response = await fetch(url, body && { method: "POST", body: JSON.stringify(body) });
  return (await response.json()) as T;
}

/** Starts the provider and the judge. They end with the test file. */
export async function table() {
  const cwd = join(root, "../../tests/agents");
  const child = spawn("python3", ["-B", "serve.py"], { cwd, stdio: ["pipe", "pipe", "inherit"] });
  const closed = once(child, "close");
  afterAll(async () => void (child.stdin.end(), await closed));
  const first = await createInterface(child.stdout)[Symbol.asyncIterator]().next();
  if (first.done) throw new Error("serve.py has not started");
  const cases = await call<Case[]>(`${first.value}/cases/ai`);
  const start = async (play: object) => (await call<{ url: string }>(`${first.value}/plays`, play)).url;

  /** Plays a row in one mode, and returns the judge's faults. */
  async function judged(row: Case, mode: string, play: (twin: Twin) => Promise<object>, clock?: Engine) {
    const twin = new Twin(row, await start({ case: row.id, mode, clock: clock?.url }), clock && sdk);
    const observed = { ...(await play(twin)), effects: twin.effects, asked: twin.asked, usage: twin.usage };
    return (await call<{ faults: string[] }>(`${twin.url}/verdict`, observed)).faults;
  }

  async function faults(row: Case): Promise<string[]> {
    const found = await judged(row, "plain", playPlain);
    for (const mode of ["durable", "rerun", ...(row.given.awake ? ["awake"] : [])]) {
      const server = await engine();
      const play = async (twin: Twin) => {
        if (mode === "awake") return playAwake(server, twin);
        await server.start(workerOf(twin), { rerun: mode === "rerun" });
        return finish(server, twin, await submit(server, twin));
      };
      found.push(...(await judged(row, mode, play, server)));
    }
    return found;
  }

  const named = (name: string) => cases.find(({ id }) => id === `ai-${name}`)!;
  return { cases, named, start, judged, faults };
}

/**
 * Returns the name of an error, and the library's classes that it belongs to by both of their tests. A provider's
 * package can have its own copy of those classes, so the error of a plain play need not pass `instanceof`.
 */
function classes(error: unknown, { isPlain = false } = {}): string[] {
  const matches = ([, Class]: [string, unknown]) =>
    typeof Class === "function" &&
    "isInstance" in Class &&
    (Class as typeof ai.AISDKError).isInstance(error) &&
    (isPlain || error instanceof Class);
  const names = Object.entries(ai)
    .filter(matches)
    .map(([name]) => name);
  const isOwn = error instanceof leasehold.StepFailed ? ["StepFailed"] : [];
  return [...names.filter((name) => name !== "AISDKError"), (error as Error).name, ...isOwn];
}

async function run(twin: Twin): Promise<unknown> {
  twin.runs++;
  twin.error = undefined;
  try {
    return await agents[twin.row.agent]!(twin);
  } catch (error) {
    throw (twin.error = error);
  }
}

export function playPlain(twin: Twin): Promise<object> {
  return run(twin).then(
    (answer) => ({ answer }),
    (error: Error) => ({ error: classes(error, { isPlain: true }), reason: error.message }),
  );
}

/** The test kit parks at each backoff. Another worker waits out a short one, so the retry is in the same run. */
async function playAwake(server: Engine, twin: Twin): Promise<object> {
  await workerOf(twin, { url: server.url }).start();
  const execution = await submit(server, twin);
  await until(async () => expect(["completed", "failed"]).toContain((await execution.status()).public_state));
  expect(twin.runs).toBe(1);
  return finish(server, twin, execution);
}

export function workerOf(twin: Twin, options?: leasehold.WorkerOptions) {
  const worker = new twin.sdk!.Worker("twin", { logger: recorder().logger, ...options });
  onTestFinished(() => worker.stop({ grace: { seconds: 0 } }));
  return worker.on("twin", (_, _steps) => run(twin));
}

export async function submit({ client }: Engine, twin: Twin): Promise<leasehold.Execution> {
  await client.createBudget(twin.budget, { limits: { tokens: twin.row.budget } });
  return client.submit("twin", null);
}

/** Votes and renews the budget until the execution ends. */
export async function finish({ client }: Engine, twin: Twin, execution: leasehold.Execution) {
  const budget = { budget_id: twin.budget };
  const subjects: unknown[] = [];
  let replays = 0;
  let outcome: object | undefined;
  while (!outcome) {
    try {
      outcome = { answer: await execution.result() };
    } catch (error) {
      if (twin.row.given.parks && error instanceof Error && error.message.startsWith("Misuse of steps")) {
        await execution.cancel();
        outcome = { error: classes(twin.error ?? error), category: "parked", reason: error.message };
      } else if (!(error instanceof leasehold.ExecutionFailed)) {
        const [approval] = (await client.call("list_approvals", {})).items;
        if (!approval) throw error;
        subjects.push(approval.subject);
        const { waitpoints } = await client.call("list_pending_waitpoints", { execution_id: execution.id });
        await execution[twin.vote() ? "approve" : "reject"](waitpoints[0]!.waitpoint_key);
      } else if (error.category === "budget_exceeded" && replays < REPLAYS_MAX) {
        replays++;
        await client.call("reset_budget", budget);
        await execution.replay();
      } else {
        outcome = { error: classes(twin.error ?? error), category: error.category, reason: error.reason };
      }
    }
  }
  const transcript = new leasehold.Transcript();
  const frames: string[] = [];
  for await (const item of execution.follow()) {
    transcript.add(item);
    if (item.type === "frame") frames.push(item.payload);
  }
  const ended = (await execution.steps()).filter(({ kind }) => kind === "result" || kind === "error");
  const steps = [...new Set(ended.map(({ name }) => name))];
  const tokens = (await client.call("get_budget_status", budget)).usage.tokens ?? 0;
  return { ...outcome, subjects, replays, text: transcript.text, frames, tokens, steps };
}
