// A time limit ends a handler that hangs, and no task whose worker has died, was blocked, or had to wait for the server.
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { actor, Client, method, type WorkerOptions } from "leasehold";
import { expect, test } from "vitest";
import type * as Current from "../src/worker/current.js";
import { clock, engine, node, proxy, root, signal, times, until, worker } from "./rig.js";

const { current } = (await import(`${root}dist/worker/current.js`)) as typeof Current;

const MINUTE_MS = 60_000;
const LIMITED = { timeout: { minutes: 10 } };

/** A server with a client that skips no time. */
async function server() {
  const { url } = await engine();
  return { url, client: new Client({ url }) };
}

const blocking = (options: WorkerOptions) => node(["test/fixtures/blocking.js", JSON.stringify(options)]);

test.for(["at once", "after an await", "after a timer", "in a step", "in a method"])(
  "handlers that block %s do not use up each other's time",
  async (form) => {
    const { url, client } = await server();
    const time = clock();
    const ages: number[] = [];
    const block = () => {
      time.pass(2 * MINUTE_MS);
      ages.push(Math.round(current()!.lease.ageMs));
    };
    let returns = 0;
    const counted = await proxy(url, ({ url }) => void (returns += Number(url!.endsWith("give-back"))));
    const Printer = actor("printer", { state: {}, methods: { print: method<void, void>(LIMITED) } });
    const w = worker({ url: counted })
      .on("at once", (_) => block())
      .on("after an await", (_) => Promise.resolve().then(block))
      .on("after a timer", (_) => sleep(1).then(block))
      .on("in a step", (_, steps) => steps.run("print", block))
      .actor(Printer, { print: block });

    const runs = await times(8, (at) =>
      form === "in a method" ? client.actor(Printer, `${at}`).submit.print() : client.submit(form, null, LIMITED),
    );
    await w.start();
    for (const run of runs) await run.result();

    expect(ages).toEqual(Array(8).fill(2 * MINUTE_MS));
    // A worker that kept claiming all of them would return 28.
    expect(returns).toBeLessThanOrEqual(14);
  },
);

test("after a block, handlers that only wait get all slots again", async () => {
  const { url, client } = await server();
  const time = clock();
  const together = signal();
  let runs = 0;
  const w = worker({ url }).on("t", (_) => {
    if (++runs === 17) together.resolve();
    return runs === 1 ? time.pass(MINUTE_MS) : together;
  });

  const all = await times(17, () => client.submit("t", null, LIMITED));
  await w.start();
  for (const run of all) await run.result();
  expect(runs).toBe(17);
});

test("a frozen worker reports its finished tasks, and returns the others without ever starting them", async () => {
  const { url, client } = await server();
  const large = "é".repeat(600);
  const plain = await client.submit("say", large, { ...LIMITED, priority: 9 });
  const failure = await client.submit("fail", "failure", { ...LIMITED, priority: 8 });
  const workflow = await client.submit("workflow", "workflow", { ...LIMITED, priority: 7 });
  const blocker = await client.submit("block", "blocks", { priority: 6 });
  const unstarted = await times(2, (at) => client.submit("say", "too late", at ? LIMITED : {}));
  const app = blocking({ url });
  expect(await times(4, () => app.line())).toEqual([large, "failure", "workflow", "blocks"]);

  expect([await plain.result(), await workflow.result()]).toEqual([large, "workflow"]);
  await expect(failure.result()).rejects.toThrow("failed: failure");
  const other = worker({ url }).on("say", (_, __, ctx) => ctx.attempt);
  await other.start();
  for (const run of unstarted) expect(await run.result()).toBe(0);
  await other.stop();

  app.child.stdin.write("x");
  await blocker.result();
  await client.submit("say", "next");
  expect(await app.line()).toBe("next");
});

test("a task whose response lay unread beyond its timeout or its start deadline does not start", async () => {
  const { url, client } = await server();
  const time = clock();
  let polls = 0;
  const returns: string[] = [];
  const blocked = await proxy(url, ({ url }, _, body) => {
    if (body.includes('"credits"') && ++polls === 1) time.pass(11 * MINUTE_MS);
    if (url!.endsWith("give-back")) returns.push(body);
  });
  const runs = await times(2, (at) => client.submit("t", null, at ? LIMITED : { startWithin: { minutes: 10 } }));

  // The server's clock has not moved, so it hands both tasks out again.
  const w = worker({ url: blocked }).on("t", (_) => current()!.lease.task.lease_epoch);
  await w.start();
  for (const run of runs) expect(await run.result()).toBe(2);
  expect(returns).toEqual(Array(2).fill(expect.stringContaining('"started":false')));
});

test("a workflow that has slept beyond its start deadline continues", async () => {
  const e = await engine();
  await e.start(worker().on("t", (_, steps) => steps.sleep("night", { hours: 8 }).then(() => "awake")));
  expect(await (await e.client.submit("t", null, { startWithin: { minutes: 10 } })).result()).toBe("awake");
});

test("a hung handler times out, even if its timeout is shorter than any wait", async () => {
  const { url, client } = await server();
  const runs = await times(3, () => client.submit("hang", null, { timeout: { milliseconds: 1 } }));
  let starts = 0;
  const w = worker({ url }).on("hang", (_, __, ctx) => (starts++, once(ctx.signal, "abort")));
  await w.start();
  for (const run of runs) expect(await run.wait()).toBe("expired");
  expect(starts).toBe(3);
});

test("the task of a dead worker runs again after its timeout has passed", async () => {
  const { url, client } = await server();
  const run = await client.submit("crash", null, { timeout: { seconds: 3 } });
  expect(await blocking({ url, lease: { seconds: 4 } }).closed).toBe("SIGKILL");

  const w = worker({ url }).on("crash", (_, __, ctx) => [ctx.attempt, ctx.retryCount]);
  await w.start();
  expect(await run.result()).toEqual([1, 0]);
  const listed = async () => JSON.stringify(await client.call("list_workers", {}));
  await until(async () => expect(await listed()).toContain("leasehold.steps"));
  expect(await listed()).not.toContain("leasehold.timeouts");
});

test("a cancelled handler keeps its quota slot beyond its lease, also if it blocks the event loop", async () => {
  const check = async (blocks: boolean) => {
    const { url, client } = await server();
    let prolonged = 0;
    const counted = await proxy(url, (_, __, body) => void (prolonged += Number(body.includes('"linger_ms"'))));
    const options = { url: counted, slots: 1, lease: { seconds: 4 }, grace: { minutes: 10 } };
    const quota = crypto.randomUUID();
    await client.createQuota(quota, { concurrency: 1 });
    const cancelled = await client.submit("block", "blocks", { quota });

    const begun = signal<unknown>();
    const end = signal();
    const app = blocks ? blocking(options) : undefined;
    if (app) begun.resolve(await app.line());
    else
      await worker(options)
        .on("block", (text) => (begun.resolve(text), end))
        .start();
    await begun;

    let hasEnded = false;
    await worker({ url, lanes: ["next"] })
      .on("t", (_) => hasEnded)
      .start();
    await cancelled.cancel();
    const next = await client.submit("t", null, { quota, lane: "next" });
    await until(() => expect(prolonged).toBeGreaterThan(4));

    hasEnded = true;
    end.resolve();
    app?.child.stdin.write("x");
    return next.result();
  };
  expect(await Promise.all([check(false), check(true)])).toEqual([true, true]);
});

test("a task that an outage has pushed past its timeout is given back at a stop", async () => {
  const { url, client } = await server();
  const time = clock();
  const slow = await proxy(url, ({ url }) => url!.endsWith("progress") && time.pass(11 * MINUTE_MS));
  const waited = signal();
  const w = worker({ url: slow, lease: { minutes: 10 } }).on("t", async (_, __, ctx) => {
    await ctx.progress(50);
    waited.resolve();
    await once(ctx.signal, "abort");
  });
  const run = await client.submit("t", null, LIMITED);
  await Promise.all([w.start(), waited]);

  await w.stop({ grace: { seconds: 0 } });
  expect((await run.status()).public_state).toBe("resumable");
});

test("a stop returns the handlers that obey their signal, and completes one that has never read it", async () => {
  const { url, client } = await server();
  const cancelled = signal();
  let started = 0;
  const w = worker({ url }).on(
    "t",
    async (form, _, ctx) => {
      started++;
      if (form === "finishes") return cancelled.then(() => "whole");
      await once(ctx.signal, "abort");
      cancelled.resolve();
      if (form === "throws") throw new Error("aborted");
      return "half";
    },
    { steps: false },
  );
  const runs = await Promise.all(["finishes", "throws", "returns"].map((form) => client.submit("t", form, LIMITED)));
  await w.start();
  await until(() => expect(started).toBe(3));

  await w.stop({ grace: { seconds: 0 } });
  await worker({ url })
    .on("t", (_) => "again")
    .start();
  expect(await Promise.all(runs.map((run) => run.result()))).toEqual(["whole", "again", "again"]);
});

test("a 429 on each call of a worker changes no outcome", async () => {
  const check = async (page: string) => {
    const { url, client } = await server();
    const counts = new Map<string, number>();
    const renewed = signal();
    const limiter = await proxy(url, ({ url }, response, body) => {
      const call = `${url} ${/"renew"|"entries"|"completions":\[\[/.exec(body)?.[0]}`;
      counts.set(call, (counts.get(call) ?? 0) + 1);
      if (counts.get(call)! <= 2) return response.writeHead(429, { "retry-after": "0" }).end(page);
      if (call.includes("renew")) renewed.resolve();
    });
    let runs = 0;
    const w = worker({ url: limiter }).on("t", async (_, steps, ctx) => {
      await steps.run("a", () => Promise.all([ctx.emit(++runs), ctx.progress(50), renewed]));
      return [runs, ctx.attempt];
    });
    await w.start();
    return (await client.submit("t", null, LIMITED)).result();
  };
  const pages = ["<html>", '{"error":"busy","code":"resource_exhausted","facts":{"subject":"write queue"}}'];
  expect(await Promise.all(pages.map(check))).toEqual([
    [1, 0],
    [1, 0],
  ]);
});
