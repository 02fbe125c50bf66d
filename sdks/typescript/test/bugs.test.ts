// The failures of steps for which `onBug: "park"` waits for new code.
import { runInNewContext } from "node:vm";
import { Client, type Execution, Permanent, type Step, type StepFailed, task, Transient } from "leasehold";
import { expect, test } from "vitest";
import { z } from "zod";
import { engine, until, worker } from "./rig.js";

const job = task<string, unknown>("job");

/** The worker runs outside the test kit, which would throw at a park. */
async function setUp() {
  const e = await engine();
  const w = worker({ url: e.url, onBug: "park", stepDefaults: { retries: 1, backoff: { seconds: 0 } } });
  return { e, w, client: new Client({ url: e.url }) };
}

/** Waits until the execution has parked for new code, or has failed. */
function parks(run: Execution): Promise<boolean> {
  return until(async () => {
    if ((await run.steps()).some(({ category }) => category === "step_misused")) return true;
    expect((await run.status()).public_state).toBe("failed");
    return false;
  });
}

function typo({ retryCount }: Step): number {
  if (retryCount < 2) throw new ReferenceError("adress");
  return retryCount;
}

test("only a programming error that may be retried parks", async () => {
  const cases: Record<string, { error: Error; retryOn?: string[]; parks: boolean }> = {
    type: { error: new TypeError("x".repeat(9000)), parks: true },
    realm: { error: runInNewContext("new TypeError()") as Error, parks: true },
    listed: { error: new TypeError(), retryOn: ["TypeError"], parks: true },
    unlisted: { error: new TypeError(), retryOn: ["network"], parks: false },
    fetch: { error: new TypeError("fetch failed", { cause: "ECONNRESET" }), parks: false },
    range: { error: new RangeError(), parks: false },
    permanent: { error: new Permanent("no", { category: "TypeError" }), parks: false },
    transient: { error: new Transient("no", { category: "TypeError" }), parks: false },
  };
  const { w, client } = await setUp();
  w.on(job, (name, steps) =>
    steps.run("ship", () => Promise.reject(cases[name]!.error), { retryOn: cases[name]!.retryOn }),
  );
  await w.start();

  for (const [name, expected] of Object.entries(cases))
    expect(await parks(await client.submit(job, name)), name).toBe(expected.parks);
});

test("a handler that has compensated or chosen an error fails", async () => {
  const { w, client } = await setUp();
  const seen = new Set<string>();
  w.on(job, (reaction, steps) =>
    steps.run("ship", typo).catch(async (failure: StepFailed) => {
      seen.add(failure.reason.split("\n")[0]!);
      if (reaction === "compensate") await steps.run("refund", () => null);
      throw reaction === "choose" ? new Permanent("no shipping") : failure;
    }),
  );
  await w.start();

  for (const reaction of ["log", "choose", "compensate"])
    expect(await parks(await client.submit(job, reaction)), reaction).toBe(reaction === "log");
  expect([...seen]).toEqual(["ReferenceError: adress"]);
});

test("Promise.any parks for its steps, whose retryCount continues after the park", async () => {
  const { e, w, client } = await setUp();
  await w.on(job, (_, steps) => Promise.any([steps.run("a", typo), steps.run("b", typo)])).start();

  const run = await client.submit(job, "");
  expect(await parks(run)).toBe(true);
  await e.advance({ seconds: 2 });
  expect(await run.result()).toBe(2);
});

test("first parks for an undecodable message", async () => {
  const { e, w, client } = await setUp();
  let schema: z.ZodType = z.int();
  w.on(job, (_, steps) =>
    steps.first("race", { paid: steps.message("paid", schema), late: steps.timer({ seconds: 1 }) }),
  );

  const run = await client.submit(job, "");
  await run.send("paid", "card");
  await w.start();
  expect(await parks(run)).toBe(true);
  schema = z.string();
  await e.advance({ seconds: 2 });
  expect(await run.result()).toEqual({ name: "paid", value: "card" });
});
