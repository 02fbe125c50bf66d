// Branches of a handler take the same path on every run.
import { once } from "node:events";
import { setImmediate } from "node:timers/promises";
import { Client, type Context, Permanent, type Steps } from "leasehold";
import { expect, onTestFinished, test, vi } from "vitest";
import { z } from "zod";
import { engine, signal, until, worker } from "./rig.js";

/** Runs a function in one place at a time, as `p-limit` does. */
function limiter() {
  let last: Promise<unknown> = Promise.resolve();
  return <T>(work: () => Promise<T>) => (last = last.then(work, work));
}

const refuse = () => Promise.reject(new Permanent("no"));

const EARLY: Record<string, (steps: Steps, ctx: Context) => Promise<unknown>> = {
  body: (steps) => steps.run("early", () => 1),
  sleep: (steps) => steps.sleep("early", { seconds: 1 }),
  message: (steps) => steps.receive("early", "paid"),
  child: (steps) => steps.call("early", "child", null),
  children: (steps) => steps.all([steps.spawn("early", "child", null)]),
  failure: (steps) => steps.run("early", refuse).catch(() => 1),
  "slow schema": (steps) => steps.run("early", () => 1, { returns: z.number().refine(() => setImmediate(true)) }),
  "busy branch": (steps, ctx) => ctx.progress(1).then(() => steps.run("early", () => 1)),
  limiter(steps) {
    const limit = limiter();
    return Promise.allSettled([1, 2, 3].map((n) => limit(() => steps.run(["early", n], () => n))));
  },
};

test.for(["race", "any"] as const)("Promise.%s keeps its winner in later runs and in a replay", async (how) => {
  const e = await engine();
  const winners = new Set<string>();
  const names = Object.keys(EARLY);
  const w = worker().on("child", () => 1);
  w.on<string, never>("race", async (name, steps, ctx) => {
    const late = steps.sleep("late", { hours: 1 }).then(() => `late beside ${name}`);
    const rivals = [late, EARLY[name]!(steps, ctx).then(() => name)];
    winners.add(await (how === "race" ? Promise.race(rivals) : Promise.any(rivals)));
    await steps.sleep("rest", { days: 1 });
    throw new Permanent("the end");
  });
  const runs = await Promise.all(names.map((name) => e.client.submit("race", name)));
  await runs[names.indexOf("message")]!.send("paid");
  await e.start(w);
  await e.advance({ days: 2 });
  await Promise.all(runs.map((run) => run.replay()));
  await e.advance();
  expect([...winners].sort()).toEqual(names.sort());
  expect(w.lines.filter((line) => !line.includes(" failed: "))).toEqual([]);
});

test("a replay repeats every failure of a join, and a body that nobody awaits still runs", async () => {
  const e = await engine();
  const bodies: string[] = [];
  let isBroken = true;
  const w = worker().on("join", async (_, steps) => {
    await Promise.all(["a", "b"].map((name) => steps.run(name, async () => (isBroken ? refuse() : bodies.push(name)))));
    void steps.run("audit", () => bodies.push("audit"));
  });
  await e.start(w);
  const run = await e.client.submit("join");
  expect(await run.wait()).toBe("failed");
  isBroken = false;
  await run.replay();
  expect([await run.wait(), bodies]).toEqual(["completed", ["a", "b", "audit"]]);
});

test("another path, a branch that a park cuts off and an untaken message are logged", async () => {
  const e = await engine();
  let runs = 0;
  const w = worker().on("fickle", async (_, steps, ctx) => {
    if (runs++ === 0) await steps.run("fallback", () => 1);
    await steps.sleep("nap", { hours: 1 });
    await steps.run("primary", () => e.client.execution(ctx.id).send("spare"));
  });
  w.on("cut", async (_, steps, ctx) => {
    const parked = new Promise((resolve) => ctx.signal.addEventListener("abort", resolve));
    await Promise.all([parked.then(() => steps.run("ask", () => 1)), steps.receive("answer", "answer")]);
  });
  await e.start(w);
  await Promise.all(["fickle", "cut"].map((kind) => e.client.submit(kind)));
  await e.advance({ hours: 1, minutes: 1 });
  await until(() => expect(w.lines.join()).toContain("parked before"));
  expect(w.lines.sort()).toEqual([
    expect.stringMatching(/parked before it reached step "ask" at .*order\.test\.ts.*steps\.busy/),
    expect.stringContaining('1 unread message on the topic "spare"'),
    expect.stringMatching(/"primary" at .*skipped the stored step "fallback"/),
  ]);
});

test("short backoffs keep no place of a shared limiter", async () => {
  const e = await engine();
  const limit = limiter();
  const { url } = e;
  const body = ({ retryCount }: { retryCount: number }) => retryCount || Promise.reject(new Error("busy"));
  const w = worker({ url }).on("api", (_, steps) =>
    limit(() => steps.run("api", body, { backoff: { milliseconds: 20 } })),
  );
  await w.start();
  const runs = await Promise.all([1, 2].map(() => new Client({ url }).submit("api")));
  expect(await Promise.all(runs.map((run) => run.result()))).toEqual([1, 1]);
  // That ends the open poll, for which the worker's stop would wait.
  await e.stop();
});

test("the hooks of a run are called at a park and at the end, also after one that throws", async () => {
  const e = await engine();
  const seen: unknown[] = [];
  const w = worker({ slots: 1 }).on("nap", (_, steps) => steps.sleep("nap", { hours: 1 }));
  w.use((ctx, next) => {
    ctx.onRunEnd(() => seen.push(ctx.reason ?? "end"));
    ctx.onRunEnd(refuse);
    return next();
  });
  await e.start(w);
  await (await e.client.submit("nap")).result();
  expect([seen, w.lines.length]).toEqual([["parked", "end"], 2]);
});

test("a run without a body or a wait is logged after a minute", async () => {
  const e = await engine();
  const lock = signal();
  const begun = signal();
  const now = performance.now.bind(performance);
  const w = worker().on("locked", (_payload, _steps) => lock);
  w.on("working", (_, steps) =>
    steps.run("first", () => 1).then(() => steps.run("long", () => (begun.resolve(), lock))),
  );
  await e.start(w);
  for (const kind of ["locked", "working"]) await e.client.submit(kind);
  await begun;
  const clock = vi.spyOn(performance, "now").mockImplementation(() => now() + 60_000);
  onTestFinished(() => clock.mockRestore());
  await until(() => expect(w.lines).toEqual([expect.stringMatching(/^\[locked .*outside any step or wait/)]));
  lock.resolve();
});

test("a run that has lost its lease takes no other path from its successor's entries", async () => {
  const e = await engine();
  const paths: string[] = [];
  const stale = signal();
  const w = worker().on("race", async (_, steps, ctx) => {
    const hang = async () => {
      await Promise.all([once(ctx.signal, "abort"), e.client.call("revoke_lease", { execution_id: ctx.id })]);
      stale.resolve();
    };
    const nap = steps.sleep("nap", { hours: 1 }).then(() => "nap");
    await steps.run("first", () => 1);
    const body = steps.run("body", async () => ctx.attempt || hang()).then(() => "body");
    const winner = await Promise.race([body, nap]);
    await steps.run(["after", winner], () => paths.push(winner));
    await steps.sleep("rest", { days: 1 });
  });
  await e.start(w);
  const run = await e.client.submit("race");
  await until(async () => expect((await run.status()).public_state).toBe("delayed"));
  await run.promote();
  await stale;
  expect(paths).toEqual(["body"]);
});
