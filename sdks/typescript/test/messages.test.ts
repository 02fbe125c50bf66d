// The delivery of actors' messages: deadlocks, timeouts, fan-outs, and repeats under a key.
import { actor, child, Client, Codec, encryption, method, type MethodHandlers, Permanent } from "leasehold";
import { expect, test } from "vitest";
import { engine, proxy, signal, until, worker } from "./rig.js";

const Box = actor("box", {
  state: { items: [] as number[] },
  methods: { put: method<number, number>({ pure: true }), act: method<void, unknown>() },
});
type Handlers = MethodHandlers<{ items: number[] }, typeof Box.methods>;

const put: Handlers["put"] = (me, item) => {
  if (item < 0) throw new Permanent("negative");
  return me.state.items.push(item);
};

async function started(act: Handlers["act"] = () => undefined) {
  const e = await engine();
  const w = worker().actor(Box, { put, act });
  await e.start(w);
  return { e, w, box: (key: string) => e.client.actor(Box, key) };
}

test("told methods that ask each other both end, and an undone step repeats under a new key", async () => {
  const keys: Record<string, string[]> = { a: [], b: [] };
  const undone: unknown[] = [];
  const bothRun = signal();
  const { e, w, box } = await started(async (me, _, steps) => {
    const hold = (key: string) => {
      keys[me.key]!.push(key);
      if (keys.a!.length > 0 && keys.b!.length > 0) bothRun.resolve();
      return bothRun.then(() => key);
    };
    await steps.run("hold", (step) => hold(step.idempotencyKey()), {
      undo: (key) => child("release", key, { lane: "default" }),
    });
    await steps.ask("put", Box.at(me.key === "a" ? "b" : "a")).put(1, { undo: null });
  });
  await e.start(worker().on("release", (key) => undone.push(key)));
  const ids = await Promise.all([box("a").tell.act(), box("b").tell.act()]);
  for (const id of ids) expect(await e.client.execution(id).wait()).toBe("completed");
  expect([await box("a").state(), await box("b").state()]).toEqual([{ items: [1] }, { items: [1] }]);
  const repeated = Object.values(keys).find((used) => used.length > 1)!;
  expect([new Set(repeated).size, undone]).toEqual([2, [repeated[0]]]);
  expect(w.lines).toEqual([expect.stringContaining("aborted to resolve a deadlock")]);
});

test("an ordered task reports the deadlock of its ask under that category", async () => {
  const e = await engine();
  const w = worker().on("job", (_, steps) => steps.call("again", "job", 0, { orderedBy: "k", onFailure: "skip" }));
  await e.start(w);
  const run = await e.client.submit("job", 0, { orderedBy: "k", onFailure: "skip" });
  await expect(run.result()).rejects.toMatchObject({ category: "deadlock" });
});

test.for([{ orderedBy: "k" }, { quota: "one" }])(
  "with %o, nothing starts while a try that has timed out still runs",
  async (limit) => {
    const e = await engine();
    const client = new Client({ url: e.url });
    const effects: unknown[] = [];
    const hasBegun = signal();
    const mayEnd = signal();
    let prolongings = 0;
    const url = await proxy(e.url, (_, __, body) => void (prolongings += Number(body.includes("linger_ms"))));
    const w = worker({ url, lease: { seconds: 3 } }).on("job", async (job) => {
      if (effects.push(`begin ${String(job)}`) === 1) await (hasBegun.resolve(), mayEnd);
      effects.push(`end ${String(job)}`);
    });
    await client.createQuota("one", { concurrency: 1 });
    await w.start();
    const retries = { retries: 1, backoff: { seconds: 0 } };
    const first = await client.submit("job", 1, { ...limit, ...retries, timeout: { seconds: 1 } });
    await hasBegun;
    const second = await client.submit("job", 2, limit);
    // By the fifth, the lease would have lapsed.
    await until(() => expect(prolongings >= 5 || effects.length > 1).toBe(true));
    expect(effects).toEqual(["begin 1"]);
    mayEnd.resolve();
    await Promise.all([first.result(), second.result()]);
    const order = effects.slice(2).join();
    expect(["begin 1,end 1,begin 2,end 2", ...("quota" in limit ? ["begin 2,end 2,begin 1,end 1"] : [])]).toContain(
      order,
    );
  },
);

test.for(["aborted", "returns", "throws"])(
  "a try that has timed out and %s lets its retry start at once",
  async (how) => {
    const e = await engine();
    const client = new Client({ url: e.url });
    const mayEnd = signal();
    // The retry cannot wait for the lapse of this lease.
    const w = worker({ url: e.url, lease: { hours: 1 } }).on("job", async (_, _steps, ctx) => {
      if (ctx.attempt > 0) return "retried";
      if (how === "aborted") ctx.signal.addEventListener("abort", () => mayEnd.resolve());
      await mayEnd;
      if (how === "throws") throw new Error("late");
      return "late";
    });
    await w.start();
    const run = await client.submit("job", 0, {
      orderedBy: "k",
      timeout: { milliseconds: 500 },
      backoff: { seconds: 0 },
    });
    const attempts = () => client.call("list_attempts", { execution_id: run.id });
    await until(async () => expect(JSON.stringify(await attempts())).toContain("attempt_timeout"));
    if (how !== "aborted") mayEnd.resolve();
    expect(await run.result()).toBe("retried");
  },
);

test("one message tells 10,000 receivers, and many reminders get a warning once", async () => {
  const e = await engine();
  const sizes: number[] = [];
  const url = await proxy(e.url, ({ url }, response, body) => {
    if (!url!.endsWith("/finish")) return false;
    const [{ tells }] = (JSON.parse(body) as { messages: [{ tells: [] }] }).messages;
    // The delivery of so many takes the server long, and its own tests prove it.
    return sizes.push(tells.length) === 1 && response.writeHead(200).end('{"outcome":"stale","stored":{}}');
  });
  const w = worker({ url }).actor(Box, {
    put,
    act(me) {
      if (sizes.length < 2) for (let at = 0; at < (sizes[0] ? 97 : 10_000); at++) me.tell(Box.at(`${at}`)).put(at);
      for (let at = 0; at < 40; at++) me.remind(`${at}`, { after: { days: 1 } }).put(at);
    },
  });
  await w.start();
  const client = new Client({ url: e.url });
  await client.actor(Box, "all").act();
  await client.actor(Box, "all").act();
  await until(async () => expect(await client.actor(Box, "96").state()).toEqual({ items: [96] }));
  expect([sizes.slice(0, 2), w.lines]).toEqual([[10_000, 97], [expect.stringContaining("reminders")]]);
});

test("a period counts from its first time", async () => {
  const { e, box } = await started((me) => {
    me.remind("bill", { at: new Date(me.now.getTime() + 5 * 3_600_000), every: { hours: 2 } }).put(1);
    expect(() => me.remind("bill", { after: { days: 1 }, every: { hours: 1 } })).toThrow("or every together with at");
  });
  await box("a").act();
  const counts = [];
  for (const minutes of [290, 20, 100, 20]) {
    await e.advance({ minutes });
    counts.push((await box("a").state()).items.length);
  }
  expect(counts).toEqual([0, 1, 1, 2]);
});

test("a repeat that differs gets a warning or a refusal, and a stored error says so", async () => {
  const { e, w } = await started();
  const logger = { info() {}, warn: (line: string) => void w.lines.push(line), error() {} };
  const box = new Client({ url: e.url, logger }).actor(Box, "a");
  const key = { idempotencyKey: "k" };
  expect([await box.put(1, key), await box.put(1, { ...key, refuseDifferent: true }), w.lines]).toEqual([1, 1, []]);
  expect([await box.put(2, key), w.lines]).toEqual([1, [expect.stringContaining("differs in payload")]]);
  await expect(box.submit.put(2, { ...key, refuseDifferent: true })).rejects.toMatchObject({
    code: "idempotency_conflict",
    details: { differs: ["payload"] },
  });
  const codec = new Codec({ layers: [encryption({ keys: { a: "00".repeat(32) }, current: "a" })] });
  expect(await new Client({ url: e.url, codec }).actor(Box, "a").put(1, { ...key, refuseDifferent: true })).toBe(1);

  const fail = () => box.put(-1, { idempotencyKey: "bad" });
  await expect(fail()).rejects.toThrow(/in the state failed: negative$/);
  await expect(fail()).rejects.toThrow(/stored error of an earlier call.*a new key.*negative$/);
});

test("steps and methods send once under a key", async () => {
  const { e, box } = await started((me) => me.tell(Box.at("b")).put(3, { idempotencyKey: "own" }));
  const w = worker().on("job", async (undo, steps) => {
    await steps.tell("tell", Box.at("b")).put(1, { idempotencyKey: "told" });
    return steps.ask("ask", Box.at("b")).put(2, { idempotencyKey: "asked", undo: undo ? "put" : null });
  });
  await e.start(w);
  for (let round = 0; round < 2; round++) {
    expect(await (await e.client.submit("job", false)).result()).toBe(2);
    await box("a").act();
    await e.advance();
  }
  await expect((await e.client.submit("job", true)).result()).rejects.toThrow("undo: null");
  expect(await box("b").state()).toEqual({ items: [1, 2, 3] });
});

test("an ask that would overtake a tell parks before it is sent", async () => {
  const { w, box } = await started(async (me, _, steps) => {
    me.tell(Box.at("b")).put(0);
    await steps.ask("put", Box.at(me.key === "apart" ? "c" : "b")).put(1, { undo: null });
  });
  await box("apart").act();
  expect(w.lines).toEqual([]);
  await expect(box("same").act()).rejects.toThrow("would arrive before an earlier tell");
  expect(await box("b").state()).toEqual({ items: [0] });
});
