// What is particular to steps in JavaScript. The shared scenarios cover their rules.
import { bytes, child, type Json, StepFailed, StillRunning, task, Wait, type Waitpoint } from "leasehold";
import { expect, expectTypeOf, test } from "vitest";
import { z } from "zod";
import { engine, worker } from "./rig.js";

test("a sleep of 30 days waits for no real time", async () => {
  const e = await engine();
  await e.start(worker().on("trial", (_, steps) => steps.sleep("trial", { days: 30 }).then(() => "over")));
  const before = await e.now();
  const run = await e.client.submit("trial");
  await e.advance({ days: 29 });
  expect((await run.status()).public_state).toBe("delayed");
  expect(await run.result()).toBe("over");
  expect(Math.floor((+(await e.now()) - +before) / 86_400_000)).toBe(30);
});

test("a wait or a child whose time is used up is due at once", async () => {
  const e = await engine();
  const left = { minutes: -30 };
  const w = worker().on("overdue", async (_, steps) => [
    await steps.sleep("sleep", left),
    await steps.receive("receive", "topic", { timeout: left }),
    (await steps.wait("duration", Wait.approval({ timeout: left }))).how,
    (await steps.wait("time", Wait.approval({ timeout: new Date("2020-01-01") }))).how,
    await steps
      .call("child", "idle", null, { lane: "unserved", timeout: left, deadline: left })
      .catch((error: StepFailed) => error.category),
  ]);
  await e.start(w);
  expect(await (await e.client.submit("overdue")).result()).toEqual([null, null, "timed_out", "timed_out", "expired"]);
});

test("a stored step does not check its options again", async () => {
  const e = await engine();
  let hours = 1;
  let charges = 0;
  const w = worker().on("shrinking", async (_, steps) => {
    await steps.run("charge", () => ++charges, { backoff: { hours } });
    await steps.wait("vote", Wait.approval({ timeout: { hours } }));
    hours = NaN;
    await steps.sleep("park", { hours: 1 });
  });
  await e.start(w);
  expect([await (await e.client.submit("shrinking")).wait(), charges]).toEqual(["completed", 1]);
});

test("a step gives the same value on every run, and its type is never rewritten", async () => {
  interface User {
    name: string;
    roles?: ("admin" | "guest")[];
  }
  const e = await engine();
  const seen: unknown[] = [];
  const w = worker().on("dates", async (_, steps) => {
    const typed = await steps.run("typed", () => ({ at: new Date(0) }), { returns: z.object({ at: z.coerce.date() }) });
    // @ts-expect-error A Date is no JSON.
    const untyped: unknown = await steps.run("untyped", () => Promise.resolve({ at: new Date(0) }));
    const user = await steps.run("user", (): User => ({ name: "Ada" }));
    const json = await steps.run("json", (): Json => [1]);
    expectTypeOf([typed, user, json] as const).toEqualTypeOf<readonly [{ at: Date }, User, Json]>();
    seen.push(structuredClone([typed, untyped, user, await steps.run("void", () => {})]));
    user.name = "changed";
    await steps.sleep("park", { seconds: 1 });
  });
  await e.start(w);
  await (await e.client.submit("dates")).result();
  const values = [{ at: new Date(0) }, { at: "1970-01-01T00:00:00.000Z" }, { name: "Ada" }, undefined];
  expect(seen).toEqual([values, values]);
});

test.for([
  [{ ids: new Set([1]) }, '"ids" is a Set'],
  [{ ratio: NaN }, '"ratio" is NaN'],
  [1n, "BigInt"],
  [new Response("text"), "the Response"],
] as [unknown, string][])("a value that JSON would lose parks its step: $1", async ([value, fault]) => {
  const e = await engine();
  await e.start(worker().on("lossy", (_, steps) => steps.run("value", () => value).catch(() => "caught")));
  await expect((await e.client.submit("lossy")).result()).rejects.toThrow(new RegExp(`has taken effect.*${fault}`));
});

test("an undo function that throws parks its step", async () => {
  const e = await engine();
  const undo = () => child("refund", 1n);
  await e.start(worker().on("pay", (_, steps) => steps.run("charge", () => 1, { undo })));
  await expect((await e.client.submit("pay")).result()).rejects.toThrow("cancelling will not undo the step");
});

test("parallel steps are found by name, in whatever order a run calls them", async () => {
  const e = await engine();
  const bodies: string[] = [];
  const names = ["a", "b", "c"];
  const w = worker().on("shuffled", async (_, steps) => {
    const step = (name: string) => steps.run(name, () => (bodies.push(name), name.toUpperCase()));
    const pairs = await Promise.all(names.reverse().map(async (name) => [name, await step(name)] as const));
    await steps.sleep("park", { seconds: 1 });
    return Object.fromEntries(pairs);
  });
  await e.start(w);
  expect(await (await e.client.submit("shuffled")).result()).toEqual({ a: "A", b: "B", c: "C" });
  expect(bodies).toEqual(["c", "b", "a"]);
});

test("neither catch nor finally sees a park or a suspension", async () => {
  const e = await engine();
  const seen: unknown[] = [];
  const w = worker({ slots: 1 }).on("guarded", async (_, steps, ctx) => {
    ctx.signal.addEventListener("abort", () => seen.push(ctx.reason));
    try {
      await steps.sleep("nap", { hours: 1 });
      return (await steps.wait("vote", Wait.approval({ timeout: { days: 1 } }))).how;
    } catch (error) {
      return seen.push(error);
    } finally {
      seen.push("finally");
    }
  });
  await e.start(w);
  expect(await (await e.client.submit("guarded")).result()).toBe("timed_out");
  expect(seen.slice(0, 3)).toEqual(["parked", "parked", "finally"]);
});

test("a wait parks only once it is awaited, and a failure may be awaited late", async () => {
  const e = await engine();
  const w = worker().on("late", async (_, steps, ctx) => {
    const reply = steps.receive("reply", "answers");
    const broken = steps.run("broken", () => Promise.reject(new RangeError("no")), { retries: 0 });
    await ctx.progress(10);
    await steps.run("ask", () => e.client.execution(ctx.id).send("answers", 42));
    return [await reply, await broken.catch((error: StepFailed) => error.category)];
  });
  await e.start(w);
  expect(await (await e.client.submit("late")).result()).toEqual([42, "RangeError"]);
});

test("children keep their types, and bytes that look like JSON pass unchanged", async () => {
  const echo = task("echo", { input: bytes, output: bytes });
  const count = task<string, number>("count");
  const e = await engine();
  const text = '{"value": 12345678901234567890, "a\\"value":"}"}';
  const w = worker().on(echo, (data) => data);
  w.on(count, (word) => word.length).on("parent", async (_, steps) => {
    const both = await steps.all([steps.spawn("echo", echo, Buffer.from(text)), steps.spawn("count", count, "four")]);
    expectTypeOf(both).toEqualTypeOf<[Uint8Array, number]>();
    const won = await steps.first("race", { child: steps.spawn("rival", count, "ab"), late: steps.timer({ days: 1 }) });
    expectTypeOf(won).toEqualTypeOf<{ name: "child"; value: number } | { name: "late"; value: undefined }>();
    const raw = await steps.run("raw", () => Uint8Array.of(255, 0), { returns: bytes });
    return [Buffer.from(both[0]).toString(), both[1], won, [...raw]];
  });
  await e.start(w, { rerun: true });
  expect(await (await e.client.submit("parent")).result()).toEqual([text, 4, { name: "child", value: 2 }, [255, 0]]);
});

test("a message that does not fit fails its step with the field, and blocks no later one", async () => {
  const e = await engine();
  const returns = z.object({ size: z.number() });
  const w = worker().on("inbox", async (_, steps) => {
    const first = await steps.receive("first", "t", { returns }).catch((error: unknown) => error);
    return [
      first instanceof StepFailed && [first.category, first.reason],
      await steps.receive("next", "t", { returns }),
    ];
  });
  await e.start(w);
  const run = await e.client.submit("inbox");
  for (const size of ["big", 2]) await run.send("t", { size });
  expect(await run.result()).toEqual([["message_decode", expect.stringContaining("size: ")], { size: 2 }]);
});

test.for([1, 2])("a wait tells its senders of %i waitpoints, and anew if that fails", async (count) => {
  const e = await engine();
  const told: Waitpoint[][] = [];
  const notify = (waitpoints: Waitpoint[]) => told.push(waitpoints) > 1 || Promise.reject(new Error("no mail"));
  const w = worker().on("callback", async (_, steps) => {
    const { signals } = await steps.wait("answer", Wait.someOf(1, ["a", "b"].slice(0, count), { notify }));
    return signals.map((signal) => [signal.key, signal.json()]);
  });
  await e.start(w);
  const run = await e.client.submit("callback");
  await expect.poll(() => e.advance({ seconds: 10 }).then(() => told.length), { timeout: 100_000 }).toBe(2);
  await e.client.signal(told[1]![0]!, "done", { value: 7 });
  expect(await run.result()).toEqual([["a", { value: 7 }]]);
  expect(told.map((waitpoints) => waitpoints.length)).toEqual([count, count]);
});

test("the kit exposes effects outside steps, a misuse and a run that cannot end", async () => {
  const e = await engine();
  let runs = 0;
  const w = worker().on("leaky", async (_, steps) => {
    runs++;
    for (const name of ["a", "b"]) await steps.run(name, () => 1);
  });
  w.on("stuck", (_, steps) => steps.receive("never", "silence"));
  w.on("nested", (_, steps) => steps.run("outer", () => steps.sleep("inner", { seconds: 1 })));
  await e.start(w, { rerun: true });
  await (await e.client.submit("leaky")).result();
  expect(runs).toBe(3);
  const stuck = (await e.client.submit("stuck")).result();
  await expect(stuck).rejects.toThrow(StillRunning);
  await expect(stuck).rejects.toThrow(/silence/);
  const nested = await e.client.submit("nested");
  await expect(nested.result()).rejects.toThrow(/"inner" at .*steps\.test\.ts.*in the body/);

  // A misuse that has been reported does not fail the rest of the test.
  await nested.cancel();
  await (await e.client.submit("leaky")).result();
});

test("a replay that keeps a step after an undone one is refused", async () => {
  const e = await engine();
  const w = worker().on("vm", async (_, steps) => {
    await steps.run("create", () => 1, { undo: () => child("delete", null) });
    await steps.run("firewall", () => 1);
    await steps.run("publish", () => Promise.reject(new Error("no")), { retries: 0 });
  });
  await e.start(w.on("delete", () => 1));
  const run = await e.client.submit("vm");
  await e.advance();
  for (const from of [undefined, "publish"]) await expect(run.replay({ from })).rejects.toThrow("firewall");
  await run.replay({ from: "create" });
});
