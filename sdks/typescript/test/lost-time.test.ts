// Only a renewal triggers a timeout, so a worker sends none while it owes a task the time that retries have taken.
import { once } from "node:events";
import { actor, Client, currentContext, method, Permanent } from "leasehold";
import { expect, test } from "vitest";
import { engine, proxy, signal, until, worker } from "./rig.js";

const TIMEOUT_MS = 3000;
const LIMITED = { timeout: { milliseconds: TIMEOUT_MS } };

/** Rejects the requests that contain `part`, from the first one until a second after the task's timeout. */
async function throttled(part: string, status: number) {
  const { url } = await engine();
  let end: number | undefined;
  const limiter = await proxy(url, (_, response, body) => {
    if (!body.includes(part)) return false;
    end ??= performance.now() + TIMEOUT_MS + 1000;
    return performance.now() < end && response.writeHead(status).end();
  });
  return { url: limiter, client: new Client({ url }) };
}

test("a report or a step write that a proxy rejects beyond the timeout still counts", async () => {
  const check = async (part: string, status: number) => {
    const { url, client } = await throttled(part, status);
    let runs = 0;
    await worker({ url })
      .on("t", async (_, steps, ctx) => [await steps.run("a", () => ++runs), ctx.attempt])
      .start();
    expect(await (await client.submit("t", null, LIMITED)).result()).toEqual([1, 0]);
  };
  await Promise.all([check('"completions":[[', 429), check('"entries"', 429), check('"entries"', 503)]);
});

test("a handler that hangs after it has lost time gets that time back, and then times out", async () => {
  const { url, client } = await throttled('"percent"', 429);
  const reasons = signal<unknown[]>();
  const w = worker({ url }).on("t", async (_, __, ctx) => {
    await Promise.allSettled([ctx.progress(1), ctx.progress(2)]);
    const before = ctx.reason;
    if (!before) await once(ctx.signal, "abort");
    reasons.resolve([before, ctx.reason]);
  });
  await w.start();

  expect(await (await client.submit("t", null, LIMITED)).wait()).toBe("expired");
  expect(await reasons).toEqual([undefined, "timeout"]);
  expect(w.lines).toEqual([expect.stringContaining("The task expired")]);
});

test("a handler is cancelled if its lease runs out while renewals are held back, and its task runs again", async () => {
  const { url } = await engine();
  const reasons: unknown[] = [];
  const limiter = await proxy(url, ({ url }, response) => url!.endsWith("progress") && response.writeHead(429).end());
  const w = worker({ url: limiter, lease: { seconds: 3 } }).on("t", async (_, __, ctx) => {
    if (reasons.length === 0) await ctx.progress(1).catch(() => reasons.push(ctx.reason));
    return [reasons, ctx.retryCount];
  });
  await w.start();
  expect(await (await new Client({ url }).submit("t", null, LIMITED)).result()).toEqual([["lease_lost"], 0]);
});

test("failed renewals lose no time, so a late result or error still times out", async () => {
  const e = await engine();
  const client = new Client({ url: e.url });
  const late = new Set<string>();
  // No renewal gets through until the handler has ended.
  const url = await proxy(e.url, ({ url }, response, body) => {
    const isRenewal = url!.endsWith("/renew") || body.includes('"renew"');
    return isRenewal && ![...late].some((id) => body.includes(id)) && response.writeHead(429).end();
  });
  const overrun = async (id: string) => {
    const begun = performance.now();
    await until(() => expect(performance.now() - begun).toBeGreaterThan(400));
    late.add(id);
  };
  const brief = { timeout: { milliseconds: 200 } };
  const Slow = actor("slow", { state: {}, methods: { work: method<void, void>(brief) } });
  const w = worker({ url })
    .actor(Slow, { work: () => overrun(currentContext()!.id) })
    .on("t", async (throws, _, ctx) => {
      await overrun(ctx.id);
      if (throws) throw new Permanent("late");
    });
  await w.start();

  expect(await (await client.actor(Slow, "a").submit.work()).wait()).toBe("expired");
  for (const throws of [false, true]) {
    const run = await client.submit("t", throws, brief);
    expect(await run.wait()).toBe("expired");
  }
});
