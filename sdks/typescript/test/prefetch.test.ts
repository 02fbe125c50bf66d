// The prefetch that a default worker earns. The clock stands, so a handler takes only the time that it passes.
import type { IncomingMessage, ServerResponse } from "node:http";
import { type Client, type SubmitOptions, type WorkerOptions } from "leasehold";
import { expect, test } from "vitest";
import type * as Current from "../src/worker/current.js";
import { clock, engine, node, proxy, root, signal, times, until, worker } from "./rig.js";

const { current } = (await import(`${root}dist/worker/current.js`)) as typeof Current;

const TIMED = { retries: 3, timeout: { seconds: 60 } };

interface Poll {
  credits: number;
  prefetch?: number;
  waits: boolean;
}

type Intercept = (incoming: IncomingMessage, response: ServerResponse, body: string) => unknown;

/** A server, and a worker behind a proxy that lists its polls and counts its reports and returns. */
async function rig(options?: WorkerOptions, intercept?: Intercept) {
  const e = await engine();
  const seen = { polls: [] as Poll[], requests: 0, returns: 0 };
  const url = await proxy(e.url, (incoming, response, body) => {
    if (/\/(exchange|batch)$/.test(incoming.url!) && !body.includes('"renew"')) seen.requests++;
    if (/give.back$/.test(incoming.url!)) seen.returns++;
    const credits = /"credits":(\d+)/.exec(body);
    if (credits) {
      const prefetch = /"prefetch":(\d+)/.exec(body);
      const waits = !body.includes('"max_wait_ms":0');
      seen.polls.push({ credits: Number(credits[1]), prefetch: prefetch ? Number(prefetch[1]) : undefined, waits });
    }
    return intercept?.(incoming, response, body);
  });
  const fill = (length: number, payload?: unknown, given?: SubmitOptions) =>
    times(length, () => e.client.submit("t", payload, given));
  const drained = () =>
    until(async () => expect([await count(e, "waiting"), await count(e, "active")]).toEqual([0, 0]));
  const ahead = () => Math.max(...seen.polls.map(({ prefetch }) => prefetch ?? 0));
  const w = worker({ url, ...options });
  return { e, w, seen, fill, drained, ahead, time: clock() };
}

const count = async ({ client }: { client: Client }, state: "waiting" | "active" | "completed") =>
  (await client.call("search_executions", { limit: 1000, state })).items.length;

test("a drain of 4,000 takes at most 0.03 requests a task, and only a poll that does not wait asks ahead", async () => {
  const { e, w, seen, fill, drained, ahead } = await rig();
  await fill(4000);
  let runs = 0;
  await w.on("t", (_) => void runs++).start();
  await drained();
  expect([runs, seen.returns]).toEqual([4000, 0]);
  expect(seen.requests / 4000).toBeLessThanOrEqual(0.03);
  expect(ahead()).toBeGreaterThan(16);
  for (const { credits, prefetch = 0, waits } of seen.polls) {
    expect(credits - prefetch).toBeLessThanOrEqual(16);
    expect(prefetch).toBeLessThanOrEqual(waits ? 0 : 512);
  }
  await e.stop();
});

test.each([1, 2])("a drain with timeouts and %i priorities takes at most 0.04 commits a task", async (priorities) => {
  const { e, w, seen, fill, drained } = await rig();
  const commits = async () => {
    const metrics = await (await fetch(`${e.url}/metrics`)).text();
    return Number(/^leasehold_commit_seconds_count\S* (\d+)/m.exec(metrics)![1]);
  };
  for (let priority = 0; priority < priorities; priority++) await fill(6000 / priorities, 0, { ...TIMED, priority });

  const before = await commits();
  let runs = 0;
  await w.on("t", (_) => void runs++).start();
  await drained();
  expect([runs, seen.returns]).toEqual([6000, 0]);
  expect(((await commits()) - before) / 6000).toBeLessThanOrEqual(0.04);
  await e.stop();
});

test("a plain task makes at most 16 promises", async () => {
  const e = await engine();
  await times(4000, (at) => e.client.submit("t", { at }));
  const app = node(["test/fixtures/promises.js"], { LEASEHOLD_URL: e.url, TASKS: "4000" });
  expect(Number(await app.line())).toBeLessThanOrEqual(16);
  expect([await count(e, "waiting"), await count(e, "active")]).toEqual([0, 0]);
});

test.each<[string, WorkerOptions, number]>([
  ["handlers of 30 ms", {}, 30],
  ["prefetch: 0", { prefetch: 0 }, 0],
  ["one slot", { slots: 1 }, 0],
])("with %s no poll exceeds the slots", async (_, options, ms) => {
  const { e, w, seen, fill, drained, time } = await rig(options);
  await fill(160);
  await w.on("t", (_) => time.pass(ms)).start();
  await drained();
  expect(Math.max(...seen.polls.map(({ credits }) => credits))).toBe(options.slots ?? 16);
  expect(seen.polls.filter(({ prefetch }) => prefetch !== undefined)).toEqual([]);
  await e.stop();
});

test("a configured prefetch is not marked as earned", async () => {
  const { e, w, seen, fill, drained, ahead } = await rig({ prefetch: 20 });
  await fill(160);
  await w.on("t", (_) => {}).start();
  await drained();
  expect([Math.max(...seen.polls.map(({ credits }) => credits)), ahead()]).toEqual([36, 0]);
  await e.stop();
});

test("large payloads are prefetched up to 4 MiB", async () => {
  const { e, w, fill, drained, ahead } = await rig({ slots: 4 });
  await fill(48, "x".repeat((512 << 10) - 2));
  await w.on("t", (_) => {}).start();
  await drained();
  expect(ahead()).toBe(8);
  await e.stop();
});

/** Starts a worker of 2 slots whose handlers turn long after 40 short ones, and waits until it has a queue. */
async function stalled(options?: SubmitOptions, onQueuedStart?: () => unknown) {
  const made = await rig({ slots: 2 });
  await made.fill(200, null, options);
  const full = signal();
  const end = signal();
  const started: string[] = [];
  const handler = (_: unknown, __: unknown, { id }: { id: string }) => {
    if (started.push(id) === 42) full.resolve();
    if (started.length > 42) return onQueuedStart?.();
    return started.length > 40 ? end : undefined;
  };
  await Promise.all([made.w.on("t", handler, { steps: false }).start(), full]);
  await until(async () => {
    expect(await count(made.e, "completed")).toBe(40);
    expect(await count(made.e, "active")).toBeGreaterThan(4);
  });
  return { ...made, end, started };
}

test("a queue behind long handlers goes back unstarted, and no poll asks for more", async () => {
  const { e, seen, time, drained, end, started } = await stalled();
  // A poll may still be under way, whose tasks then wait as long.
  await until(async () => {
    time.pass(250);
    expect([await count(e, "active"), await count(e, "waiting")]).toEqual([2, 158]);
  });
  const polls = seen.polls.length;
  expect(started).toHaveLength(42);
  end.resolve();
  await drained();
  expect(seen.polls[polls]).toMatchObject({ credits: 2, prefetch: undefined });
  expect([started.length, new Set(started).size]).toEqual([200, 200]);
  await e.stop();
});

test("a stop gives an earned queue back", async () => {
  const { e, w, end, started } = await stalled();
  const stopped = w.stop();
  await until(async () => expect(await count(e, "active")).toBe(2));
  end.resolve();
  await stopped;
  expect([started.length, await count(e, "waiting")]).toEqual([42, 158]);
});

test("no renewal enforces the timeout of a queued task before it has run for that long", async () => {
  const renewable: boolean[] = [];
  const { e, time, end, drained } = await stalled(TIMED, () => {
    for (const ms of renewable.length === 0 ? [56_000, 3990, 20] : []) {
      time.pass(ms);
      renewable.push(current()!.lease.mayRenew);
    }
  });
  time.pass(200);
  end.resolve();
  await drained();
  expect(renewable).toEqual([true, false, true]);
  await e.stop();
});

test("a queued task that blocks does not make the one before it late, and sends the others back", async () => {
  const leases: { isOverdue: boolean }[] = [];
  const { e, time, end, drained, seen, started } = await stalled(TIMED, async () => {
    if (leases.push(current()!.lease) === 2) time.pass(61_000);
    await Promise.resolve();
  });
  end.resolve();
  await drained();
  expect(leases.flatMap(({ isOverdue }, at) => (isOverdue ? [at] : []))).toEqual([1]);
  expect([seen.returns > 0, started.length]).toEqual([true, 200]);
  await e.stop();
});

const UNWAITING: [string, SubmitOptions][] = [
  ["a deadline", { deadline: { minutes: 5 } }],
  ["max_reclaim_count: 0", { policy: { max_reclaim_count: 0 } }],
  ["a fair lane", { lane: "fair", fairKey: "a" }],
  ["a group", { group: "acme" }],
];

test.each(UNWAITING)("a backlog with %s is never prefetched, and takes no further request", async (_, options) => {
  const { e, w, seen, fill, drained, ahead } = await rig({ lanes: ["default", "fair"] });
  await fill(320, 0, options);
  const full = signal();
  const end = signal();
  let runs = 0;
  const handler = (_: unknown) => {
    if (++runs === 176) full.resolve();
    return runs > 160 ? end : undefined;
  };
  await Promise.all([w.on("t", handler).start(), full]);
  await until(async () => expect(await count(e, "completed")).toBe(160));
  expect([await count(e, "active"), seen.requests]).toEqual([16, 11]);
  end.resolve();
  await drained();
  expect([runs, seen.returns, ahead()]).toEqual([320, 0, 0]);
  await e.stop();
});

test.each(UNWAITING)("tasks with %s are not starved beside a plain backlog", async (_, options) => {
  const { e, w, fill, drained, ahead } = await rig({ lanes: ["default", "fair"] });
  await fill(300, "plain");
  await e.advance({ seconds: 1 });
  await fill(20, "other", options);
  await e.advance({ seconds: 1 });
  await fill(2000, "plain");
  const order: unknown[] = [];
  await w.on("t", (sort) => void order.push(sort)).start();
  await drained();
  expect([order.length, ahead() > 16]).toEqual([2320, true]);
  expect(order.lastIndexOf("other")).toBeLessThan(1200);
  await e.stop();
});
