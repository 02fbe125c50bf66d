// Bodies that outlast their time limit or their execution, and the settings of steps.
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { child, Client, Permanent, type Step, type StepFailed, task, Wait } from "leasehold";
import { expect, onTestFinished, test, vi } from "vitest";
import { z } from "zod";
import { engine, signal, until, worker } from "./rig.js";

const timeout = { milliseconds: 20 };
const undo = () => child("undo", null);

test("a timeout aborts the signal of its try, but a body with an undo ends and gives the result", async () => {
  const e = await engine();
  const seen: unknown[] = [];
  const w = worker().on("slow", async (_, steps, ctx) => [
    await steps.run(
      "plain",
      async ({ retryCount }) => retryCount || seen.push((await once(ctx.signal, "abort"), ctx.reason)) + 7,
      { timeout },
    ),
    await steps.run(
      "shielded",
      async (step) => {
        await sleep(100); // The earlier timer of the timeout fires first.
        return [step.retryCount, step.signal.aborted];
      },
      { timeout, undo, backoff: { seconds: 0 } },
    ),
  ]);
  await e.start(w);
  expect([await (await e.client.submit("slow")).result(), seen]).toEqual([[1, [0, false]], ["timeout"]]);
});

test("a body with an undo fails once its timeout and the grace period are over", async () => {
  const e = await engine();
  const w = worker({ grace: { milliseconds: 20 } }).on("book", (_, steps) => {
    const book = ({ signal }: Step) => new Promise((end) => signal.addEventListener("abort", end));
    return steps.run("book", book, { timeout, undo, retries: 0 }).catch((error: StepFailed) => error.category);
  });
  await e.start(w);
  expect(await (await e.client.submit("book")).result()).toBe("step_timeout");
  expect(w.lines.join()).toContain("the undo of this try will not run");
});

test.for(["emit", "progress"] as const)("a cancel that %s meets cuts no body with an undo short", async (call) => {
  const e = await engine();
  const seen: unknown[] = [];
  const undone = signal();
  const w = worker({ lease: { minutes: 10 } }).on("undo", () => undone.resolve());
  w.on("book", async (_, steps, ctx) => {
    const cancelled = once(ctx.signal, "abort");
    const book = async () => {
      await e.client.execution(ctx.id).cancel();
      await Promise.all([ctx[call](1), cancelled]);
      await ctx[call](2);
      seen.push(ctx.signal.aborted);
    };
    await steps.run("book", book, { undo });
    seen.push("goes on");
  });
  await e.start(w);
  await e.client.submit("book");
  await undone;
  expect([seen, w.lines]).toEqual([[false], []]);
});

test("after the grace, a cancelled body is aborted and its missing undo is logged", async () => {
  const e = await engine();
  const w = worker({ grace: timeout }).on("book", (_, steps, ctx) => {
    const cancel = () =>
      e.client
        .execution(ctx.id)
        .cancel()
        .then(() => ctx.progress(1));
    return steps.run("book", async (step) => void (await Promise.all([once(step.signal, "abort"), cancel()])), {
      undo,
    });
  });
  await e.start(w);
  await e.client.submit("book");
  await until(() =>
    expect(w.lines).toEqual([expect.stringContaining('"book" was not stored, so its undo will not run')]),
  );
});

test("a step's options win over its task's defaults, and those over the worker's", async () => {
  const e = await engine();
  const tries: string[] = [];
  const fail = ({ name }: { name: string }) => Promise.reject(new Error(`down ${tries.push(name)}`));
  const w = worker({ stepDefaults: { retries: 2 }, onBug: "park" }).on("plain", (_, steps) => steps.run("w", fail));
  w.on(task("own", { stepDefaults: { retries: 1 } }), (_, steps) =>
    Promise.any([steps.run("t", fail), steps.run("s", fail, { retries: 0 })]),
  );
  await e.start(w);
  for (const kind of ["plain", "own"]) expect(await (await e.client.submit(kind)).wait()).toBe("failed");
  expect(tries.join("")).toBe("wwwtst");

  const order = task("order", { retries: 10, lane: "orders" });
  await e.start(worker().on(order, (_, steps) => steps.run("charge", fail)));
  await expect((await e.client.submit(order)).result()).rejects.toThrow("after 4 tries; the task's retries do not");
  expect(() => task("typo", { stepDefaults: { retry: 1 } as never })).toThrow('no option "retry"');
  expect(() => worker({ onBug: "Park" as never })).toThrow("onBug must be");
});

test("new code may drop the timeout of a receive, and wait before a vote that is cast", async () => {
  const e = await engine();
  let isNew = false;
  const w = worker().on("deal", async (_, steps) => {
    const offer = await steps.receive("offer", "offers", { timeout: isNew ? undefined : { seconds: 0 } });
    if (isNew) await steps.wait("legal", Wait.approval());
    return [offer, (await steps.wait("boss", Wait.approval())).isApproved];
  });
  await e.start(w);
  const run = await e.client.submit("deal");
  await e.advance();
  isNew = true;
  await run.reject("boss");
  await run.approve("legal");
  expect([await run.result(), w.lines]).toEqual([[null, false], []]);
});

test("a person may repeat a vote after the wait has ended, and another is refused", async () => {
  const e = await engine();
  await e.start(worker().on("deal", async (_, steps) => (await steps.wait("boss", Wait.approval())).isApproved));
  const run = await e.client.submit("deal");
  await run.approve("boss", { by: "ann" });
  expect(await run.result()).toBe(true);
  await run.approve("boss", { by: "ann" });
  await expect(run.approve("boss", { by: "ben" })).rejects.toMatchObject({ name: "Refused" });
});

test("a receive on a closed topic is misuse once nothing else can move", async () => {
  const e = await engine();
  const seen: unknown[] = [];
  const w = worker().on("batch", async (_, steps) => {
    const rest = await steps.close("rest", "item", { returns: z.number() });
    await Promise.race([steps.receive("loser", "item"), steps.sleep("nap", { hours: 1 })]);
    seen.push(rest);
    await steps.receive("more", "item");
  });
  const run = await e.client.submit("batch");
  for (const n of [1, 2]) await run.send("item", n);
  await e.start(w);
  await expect(run.result()).rejects.toThrow('closed topic "item"');
  expect(seen[0]).toEqual([1, 2]);
});

test("with onBug fail, close leaves an unreadable message, even if later code could read it", async () => {
  const e = await engine();
  let returns: z.ZodType = z.number();
  const w = worker({ onBug: "fail" }).on("batch", async (_, steps) => {
    const rest = await steps.close("rest", "item", { returns });
    returns = z.unknown();
    await steps.sleep("flush", { hours: 1 });
    return rest;
  });
  const run = await e.client.submit("batch");
  for (const value of [1, "two", 3]) await run.send("item", value);
  await e.start(w);
  expect(await run.result()).toEqual([1, 3]);
  expect(w.lines).toEqual([expect.stringContaining("Skipping message"), expect.stringContaining("1 unread message")]);
});

test.for([0, 400])("a backoff after a try of %i s stays in the run only if another has room", async (seconds) => {
  const e = await engine();
  const { url } = e;
  const now = performance.now.bind(performance);
  let runs = 0;
  let skippedMs = 0;
  const clock = vi.spyOn(performance, "now").mockImplementation(() => now() + skippedMs);
  onTestFinished(() => clock.mockRestore());
  const slow = task("slow", { timeout: { minutes: 10 }, stepDefaults: { backoff: { milliseconds: 200 } } });
  const w = worker({ url, lease: { hours: 1 } }).on(slow, (_, steps) => {
    runs++;
    return steps.run("call", ({ retryCount }) => {
      skippedMs = seconds * 1000;
      if (retryCount === 0) throw new Error("down");
    });
  });
  await w.start();
  await (await new Client({ url }).submit(slow)).result();
  expect(runs).toBe(seconds ? 2 : 1);
  await e.stop();
});

test("a class in a step's retryOn includes its subclasses", async () => {
  class Reset extends RangeError {}
  const e = await engine();
  const errors = [new Reset(), new RangeError(), new SyntaxError(), new Reset()];
  const fail = () => Promise.reject(errors.shift()!);
  await e.start(worker().on("call", (_, steps) => steps.run("api", fail, { retryOn: [RangeError] })));
  await expect((await e.client.submit("call")).result()).rejects.toMatchObject({ category: "SyntaxError" });
});

test.for(["step", "busy"])("a lost body after a %s await is undone, although its rival has failed", async (before) => {
  const e = await engine();
  const seen: string[] = [];
  const begun = signal();
  const end = signal();
  const w = worker().on("undo", () => seen.push("undo"));
  w.on("car", () => begun.then(() => Promise.reject(new Permanent("sold out"))));
  w.on("trip", async (_, steps, ctx) => {
    const book = async () => (seen.push("book"), begun.resolve(), ctx.attempt || end);
    const ready: Promise<unknown> = before === "step" ? steps.run("quote", () => 1) : ctx.progress(1);
    await Promise.race([ready.then(() => steps.run("book", book, { undo })), steps.call("car", "car", null)]);
  });
  await e.start(w);
  const run = await e.client.submit("trip");
  const args = { execution_id: run.id };
  await until(async () => expect((await e.client.call("list_steps", args)).items.at(-1)?.kind).toBe("ended"));
  await e.client.call("revoke_lease", args);
  expect(await run.wait()).toBe("failed");
  await e.advance();
  end.resolve();
  expect(seen).toEqual(["book", "book", "undo"]);
});
