// The failures of steps for which `onBug: "park"` waits for new code.
import { runInNewContext } from "node:vm";
import {
  child,
  Client,
  type Execution,
  Permanent,
  type Step,
  type StepFailed,
  type Steps,
  task,
  Transient,
} from "leasehold";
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
function parks(run: Execution, times = 1): Promise<boolean> {
  return until(async () => {
    if ((await run.steps()).filter(({ category }) => category === "step_misused").length >= times) return true;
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

/** Records the bodies that run. `ship` has a bug until `isFixed` is set. */
class Order {
  readonly effects: string[] = [];
  readonly shipKeys = new Set<string>();
  isFixed = false;

  readonly effect = ({ name }: Step): string => {
    this.effects.push(name);
    return name;
  };

  ship(steps: Steps): Promise<string> {
    return steps.run("ship", (step) => {
      this.shipKeys.add(step.key());
      if (!this.isFixed) throw new ReferenceError("adress");
      return this.effect(step);
    });
  }

  /** Ships beside a branch that calls `label` after a message. */
  async join(steps: Steps): Promise<string> {
    const packing = steps.receive("packed", "packed").then(() => steps.run("label", this.effect));
    const [shipped, label] = await Promise.allSettled([this.ship(steps), packing]);
    expect(label).toEqual({ status: "fulfilled", value: "label" });
    if (shipped.status === "rejected") throw shipped.reason;
    return shipped.value;
  }
}

const undo = () => child(task<null, void>("undo"), null);

async function sendAfterBug(run: Execution): Promise<void> {
  await until(async () => expect(JSON.stringify(await run.steps())).toContain("[programming error]"));
  await run.send("packed");
}

test.each([
  ["finally", ["charge", "audit", "ship"]],
  ["log", ["charge", "log", "ship"]],
  ["join", ["charge", "load", "label", "audit", "ship"]],
])("a bug parks although other steps follow it: %s", async (shape, effects) => {
  const { e, w, client } = await setUp();
  const order = new Order();
  w.on(job, async (_, steps) => {
    await steps.run("charge", order.effect, { undo });
    try {
      if (shape !== "join") return await order.ship(steps);
      await steps.run("load", order.effect);
      return await order.join(steps);
    } catch (failure) {
      if (shape === "log") await steps.run("log", order.effect);
      throw failure;
    } finally {
      if (shape !== "log") expect(await steps.run("audit", order.effect)).toBe("audit");
    }
  });
  await w.start();

  const run = await client.submit(job, "");
  if (shape === "join") await sendAfterBug(run);
  expect(await parks(run)).toBe(true);
  await e.advance({ seconds: 3 });
  expect(await parks(run, 2)).toBe(true);

  order.isFixed = true;
  await e.advance({ seconds: 3 });
  expect(await run.result()).toBe("ship");
  expect(order.effects).toEqual(effects);
  expect(order.shipKeys.size).toBe(1);
});

test.each(["undoes", "mixed", "join with undoes", "join without undos", "message"])(
  "a handler that may have refunded never ships: %s",
  async (shape) => {
    const { w, client } = await setUp();
    const order = new Order();
    w.on(job, async (_, steps) => {
      const options = shape === "join without undos" ? {} : { undo };
      await steps.run("reserve", order.effect, options);
      await steps.run("charge", order.effect, shape === "mixed" ? {} : options);
      try {
        return await (shape.includes("join") ? order.join(steps) : order.ship(steps));
      } catch (failure) {
        if (shape === "message") await steps.receive("decision", "packed");
        await steps.run("refund", order.effect, shape.includes("undoes") ? { undoes: "charge" } : {});
        throw failure;
      }
    });
    await w.start();

    const run = await client.submit(job, "");
    if (/join|message/.test(shape)) await sendAfterBug(run);
    expect(await parks(run)).toBe(false);
    expect(order.effects.at(-1)).toBe("refund");
  },
);
