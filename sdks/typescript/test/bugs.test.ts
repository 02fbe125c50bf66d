// The failures of steps for which `onBug: "park"` waits for new code.
import { runInNewContext } from "node:vm";
import { Client, type Execution, Permanent, type Step, type StepFailed, type Steps, task, Transient } from "leasehold";
import { expect, test } from "vitest";
import { z } from "zod";
import { engine, until, worker } from "./rig.js";

const job = task<string, unknown>("job");

/** The worker runs outside the test kit, which would throw at a park. */
async function setUp() {
  const e = await engine();
  const w = worker({ url: e.url, stepDefaults: { retries: 1, backoff: { seconds: 0 } } });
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

test("only a programming error parks", async () => {
  const cases: Record<string, { error: Error; retryOn?: string[]; parks: boolean }> = {
    type: { error: new TypeError("x".repeat(9000)), parks: true },
    realm: { error: runInNewContext("new TypeError()") as Error, parks: true },
    listed: { error: new TypeError(), retryOn: ["TypeError"], parks: true },
    unlisted: { error: new TypeError(), retryOn: ["network"], parks: true },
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

test("a handler cannot catch the bug of a body, unless an earlier run has followed it with a step", async () => {
  const { e, w, client } = await setUp();
  const seen: string[] = [];
  const order = (ship: (step: Step) => unknown) => async (_: string, steps: Steps) => {
    await steps.run("ship", ship).catch((failure: StepFailed) => seen.push(failure.reason));
    await steps.run("invoice", () => null);
    return steps.receive("paid", "paid");
  };

  // This worker writes the journal that 0.6.0 left when a handler had caught a bug.
  const marked = () => Promise.reject(new Permanent("[programming error] adress"));
  const earlier = worker({ url: e.url, onBug: "fail" }).on(job, order(marked));
  await earlier.start();
  const old = await client.submit(job, "");
  await until(async () => expect((await old.steps()).at(-1)?.name).toBe("invoice"));
  await earlier.stop();
  seen.length = 0;

  await w.on(job, order(typo)).start();
  await old.send("paid", 1);
  expect(await old.result()).toBe(1);
  expect(await parks(await client.submit(job, ""))).toBe(true);
  expect(new Set(seen)).toEqual(new Set(["adress"]));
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
