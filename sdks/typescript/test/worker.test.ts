import { once } from "node:events";
import { join } from "node:path";
import type { Worker as Thread } from "node:worker_threads";
import * as otel from "@opentelemetry/api";
import { build } from "esbuild";
import { Client, schedule, task, type Telemetry } from "leasehold";
import { expect, test } from "vitest";
import { z } from "zod";
import { engine, folder, node, proxy, root, signal, until, worker } from "./rig.js";

const APP = join(root, "test/fixtures/app.js");

test("in a minified bundle, a handler that blocks the event loop for three leases keeps its lease and runs once", async () => {
  const e = await engine();
  const cwd = folder();
  await build({ entryPoints: [APP], outfile: join(cwd, "app.cjs"), bundle: true, minify: true, platform: "node" });
  const app = node(["app.cjs"], { LEASEHOLD_URL: e.url, LEASE: "4" }, cwd);
  const run = await e.client.submit("block");
  expect(await app.line()).toBe("blocks");
  const blockedAt = +(await e.now());
  await until(() => expect(app.stderr).toContain(`Running: block ${run.id}`));
  await until(async () => expect(+(await e.now()) - blockedAt).toBeGreaterThan(12_000));
  app.child.stdin.write("x");
  expect(await new Client({ url: e.url }).execution(run.id).result()).toBe("done");
  expect((await e.client.call("list_attempts", { execution_id: run.id })).attempts).toHaveLength(1);
});

test("a worker whose thread cannot reach the server renews by itself, and learns of a cancel", async () => {
  const check = async (fault: "connection" | "route") => {
    const e = await engine();
    const starts: unknown[] = [];
    const end = signal();
    const url = await proxy(e.url, ({ headers, url }, response) => {
      // Only the thread keeps no connection alive.
      if (fault === "connection") return headers.connection === "close" && response.destroy();
      return url === "/v1/batch" && response.writeHead(405).end("<html>");
    });
    const w = worker({ lease: { seconds: 5 } }).on("long", async (name, _steps, ctx) => {
      starts.push(name);
      await Promise.race([end, once(ctx.signal, "abort")]);
      if (ctx.reason) end.resolve();
    });
    await Object.assign(e, { url }).start(w);
    const client = new Client({ url });
    const [kept, cancelled] = await Promise.all([client.submit("long", "a"), client.submit("long", "b")]);
    await until(() => expect(starts).toHaveLength(2));
    const begun = performance.now();
    await until(() => expect(performance.now() - begun).toBeGreaterThan(6000));
    expect((await kept.status()).public_state).toBe("active");
    await cancelled.cancel();
    await kept.result();
    expect(starts.sort()).toEqual(["a", "b"]);
    expect(w.lines.filter((line) => /renews leases.*(socket hang up|<html>)/.test(line))).toHaveLength(1);
  };
  await Promise.all([check("connection"), check("route")]);
});

test("SIGTERM cancels a handler, gives its task back without a retry, and ends the process", async () => {
  const e = await engine();
  const app = node([APP], { LEASEHOLD_URL: e.url });
  const run = await e.client.submit("obey");
  expect(await app.line()).toBe("waits");
  app.child.kill("SIGTERM");
  expect([await app.line(), await app.closed]).toEqual(["shutdown", 0]);
  await e.start(worker().on("obey", (_payload, _steps, ctx) => [ctx.attempt, ctx.retryCount]));
  expect(await run.result()).toEqual([0, 0]);
});

test("SIGTERM leaves no handler running that ignores its signal", async () => {
  const e = await engine();
  const app = node([APP], { LEASEHOLD_URL: e.url });
  const run = await e.client.submit("ignore");
  expect(await app.line()).toBe("waits");
  app.child.kill("SIGTERM");
  expect(await app.closed).toBe(1);
  expect(app.stderr).toMatch(new RegExp(`${run.id}.* did not stop in time`));
});

test("a second start under one name stops the first worker", async () => {
  const { url, client } = await engine();
  const [old, fresh] = ["old", "new"].map((code) => worker({ url }).on("version", () => code));
  await old!.start();
  await fresh!.start();
  await old!.join();
  const runs = await Promise.all([1, 2, 3].map(() => client.submit("version")));
  expect(await Promise.all(runs.map((run) => new Client({ url }).execution(run.id).result()))).toEqual([
    "new",
    "new",
    "new",
  ]);
});

test("a stop is seen between prefetched handlers that block the event loop, and gives back all the others", async () => {
  for (const prefetch of [-1, 0.5, 65_537]) expect(() => worker({ prefetch })).toThrow("from 0 to 65536");
  const e = await engine();
  const runs = await Promise.all(Array.from({ length: 40 }, () => e.client.submit("block")));
  let count = 0;
  const w = worker({ url: e.url, slots: 1, prefetch: 39 }).on("block", (_payload) => {
    if (++count === 1) setImmediate(() => void w.stop());
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 10);
  });
  await w.start();
  await w.join();
  const states = await Promise.all(runs.map(async (run) => (await run.status()).public_state));
  expect(count).toBeLessThanOrEqual(2);
  expect(states.filter((state) => state === "waiting")).toHaveLength(40 - count);
});

test("a frozen worker starts no prefetched task that it has lost", async () => {
  const e = await engine();
  const app = node([APP], { LEASEHOLD_URL: e.url, LEASE: "4", PREFETCH: "1" });
  await e.client.submit("hold");
  expect(await app.line()).toBe("holds");
  const lost = await e.client.submit("say", "lost");
  await until(async () => expect((await lost.status()).public_state).toBe("active"));
  app.child.kill("SIGSTOP");
  const other = worker({ url: e.url });
  for (const kind of ["hold", "say"]) other.on(kind, () => "taken");
  await other.start();
  expect(await new Client({ url: e.url }).execution(lost.id).result()).toBe("taken");
  await other.stop();
  app.child.stdin.write("x");
  app.child.kill("SIGCONT");
  await e.client.submit("say", "next");
  expect(await app.line()).toBe("next");
});

test("a handler learns why it must stop, also from a keeper that replaces a dead one", async () => {
  const keeper = once(process, "worker") as Promise<[Thread]>;
  const e = await engine();
  const reasons = new Map<unknown, unknown>();
  const begun = signal();
  const w = worker().on("long", async (name, _steps, ctx) => {
    if (name === "cancelled") begun.resolve();
    await once(ctx.signal, "abort");
    reasons.set(name, ctx.reason);
  });
  await e.start(w);
  await e.client.submit("long", "attempt", { timeout: { seconds: 2 } });
  await e.client.submit("long", "retried", { timeout: { seconds: 2 }, retries: 1, backoff: { days: 1 } });
  const run = await e.client.submit("long", "cancelled");
  await begun;
  await (await keeper)[0].terminate();
  await run.cancel();
  await until(() => expect(reasons.size).toBe(3));
  expect(Object.fromEntries(reasons)).toEqual({ attempt: "timeout", retried: "timeout", cancelled: "cancelled" });
});

test("a failure names its class or its field, and only a transient one is retried", async () => {
  class CardDeclined extends Error {}
  const input = z.object({ items: z.array(z.object({ cents: z.int() })) });
  const pay = task("pay", { input, output: z.object({ paid: z.int() }), retries: 2 });
  const e = await engine();
  const w = worker().on(pay, ({ items }) => {
    if (items.length > 0) return { paid: 0.5 };
    throw new CardDeclined("broken \ud800 text", { cause: new Error("no funds") });
  });
  await e.start(w);
  const cases: [unknown, string, RegExp, number][] = [
    [
      { items: [{ cents: "7" }] },
      "extractor_payload_decode",
      /^the payload does not match its schema: items\.0\.cents: /,
      3,
    ],
    [Buffer.from("\ufeff{}", "utf16le"), "extractor_payload_decode", /not valid UTF-8 JSON/, 3],
    [
      Buffer.from('\ufeff{"items":[{"cents":7}]}\r\n'),
      "handler_result",
      /^the result does not match its schema: paid: /,
      1,
    ],
    [
      { items: [] },
      "CardDeclined",
      /^CardDeclined: broken \ufffd text\ncaused by Error: no funds\n.*worker\.test\.ts/,
      3,
    ],
  ];
  for (const [payload, category, reason, attempts] of cases) {
    const run = await e.client.submit(pay, payload as never);
    const failure = {
      name: "ExecutionFailed",
      state: "failed",
      category,
      reason: expect.stringMatching(reason) as string,
    };
    await expect(run.result()).rejects.toMatchObject(failure);
    expect((await run.status()).current_attempt_index).toBe(attempts - 1);
  }
});

test("a category that retryOn lacks is logged, for a step and for a task", async () => {
  class t extends Error {}
  const e = await engine();
  const policy = { retryOn: ["RateLimited"] };
  const call = task("call", { ...policy, onBug: "fail" });
  const w = worker().on(call, async (_, steps) => {
    await Promise.allSettled([steps.run("api", () => Promise.reject(new t()), policy)]);
    throw new RangeError();
  });
  await e.start(w);
  expect(await (await e.client.submit(call)).wait()).toBe("failed");
  expect(w.lines.filter((line) => line.includes("retryOn does not include"))).toEqual([
    expect.stringMatching(/step api.*"t".*RateLimited/),
    expect.stringContaining('"RangeError"'),
  ]);
});

test("frames that nobody awaits are stored in order, before the result", async () => {
  const e = await engine();
  const tokens = Array.from({ length: 700 }, (_, at) => `${at} ${"é".repeat(at)}`);
  await e.start(worker().on("talk", (_payload, _steps, { emit }) => tokens.forEach((token) => void emit(token))));
  const texts = [];
  for await (const item of (await e.client.submit("talk")).follow()) if (item.type === "frame") texts.push(item.text);
  expect(texts).toEqual(tokens);
});

test("a reservation waits for room without a retry, and returns when it is disposed", async () => {
  const e = await engine();
  const budget = crypto.randomUUID();
  await e.client.createBudget(budget, { limits: { tokens: 100 } });
  await e.client.call("reserve_budget", {
    budget_id: budget,
    key: "other",
    dimensions: { tokens: 50 },
    ttl_ms: 60_000,
  });
  let runs = 0;
  const w = worker().on("spend", async (_payload, _steps, ctx) => {
    runs++;
    await using reserved = await ctx.reserve(budget, { tokens: 80 });
    await reserved[Symbol.asyncDispose]();
    await ctx.spend(budget, { tokens: 90 });
    await expect(ctx.spend(budget, { tokens: 90 })).rejects.toMatchObject({ category: "budget_exceeded" });
    return ctx.retryCount;
  });
  await e.start(w);
  expect(await (await e.client.submit("spend", null, { budgets: [budget] })).result()).toBe(0);
  expect(runs).toBeGreaterThan(1);
});

test("a run is a span with a link to its submit, around the middleware and the bodies", async () => {
  const e = await engine();
  const seen: unknown[] = [];
  const submit = {
    traceId: "1".repeat(32),
    spanId: "2".repeat(16),
    traceFlags: 1,
    traceState: otel.createTraceState("a=b"),
  };
  const real: Telemetry = otel;
  const telemetry: Telemetry = {
    ...otel,
    trace: {
      getActiveSpan: () => otel.trace.wrapSpanContext(submit),
      getTracer: (name) => ({
        startActiveSpan(span, options, work) {
          seen.push([span, options.kind, options.links]);
          return real.trace.getTracer(name).startActiveSpan(span, options, work);
        },
      }),
    },
  };
  const w = worker({ telemetry }).on("traced", (_, steps) => steps.run("a", () => 1));
  w.on("parent", (_, steps) => steps.call("child", "traced", null));
  await e.start(w.use((ctx, next) => (seen.push(ctx.kind), next())));
  const client = new Client({ url: e.url, telemetry });
  const run = (kind: string) => [`run ${kind}`, otel.SpanKind.CONSUMER, [{ context: submit }]];
  await (await client.submit("traced")).result();
  expect(seen.splice(0)).toEqual([run("traced"), "traced", ["step a", undefined, undefined]]);

  // A triggered run and its child have the link too, as the application's propagator writes it.
  telemetry.propagation = { inject: (_, carrier) => void (carrier.tracestate = "c=d") };
  await client.putSchedule(schedule("yearly", "parent", null, { cron: "@yearly" }));
  await client.triggerSchedule("yearly");
  await e.advance();
  submit.traceState = otel.createTraceState("c=d");
  expect(seen.slice(0, 4)).toEqual([run("parent"), "parent", run("traced"), "traced"]);
});

test("the thread renews leases whose sixth is no whole millisecond", async () => {
  const e = await engine();
  const check = async (milliseconds: number) => {
    const lane = `lane-${milliseconds}`;
    const renewal = signal<unknown>();
    // The worker itself renews a task that has arrived late, before it starts.
    let hasBegun = false;
    const url = await proxy(e.url, ({ headers, url }, _, body) => {
      if (hasBegun && `${url}${body}`.includes("renew")) renewal.resolve(headers.connection);
    });
    const w = worker({ url, lease: { milliseconds } }).on(task("long", { lane }), () => ((hasBegun = true), renewal));
    await w.start();
    return (await new Client({ url }).submit("long", null, { lane })).result();
  };
  // Only the thread keeps no connection alive.
  expect(await Promise.all([8000, 6001].map(check))).toEqual(["close", "close"]);
  await e.stop();
});
