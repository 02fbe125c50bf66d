// Code that looks right: it works, or gets a warning with the remedy.
import { bytes, child, Client, Codec, Delay, encryption, Permanent, type Steps, task, Wait, Worker } from "leasehold";
import { expect, onTestFinished, test } from "vitest";
import { engine, recorder, signal, until, worker } from "./rig.js";

test.for([{ tags: { org: "1" } }, { lanes: "misspelt" }])(
  "a refused child with %o is stored, although nobody awaits it",
  async (options) => {
    const e = await engine();
    await e.start(
      worker().on("page", (_, steps) => void steps.spawn("next", "other", 0, { ...options, detached: true })),
    );
    const run = await e.client.submit("page");
    expect([await run.wait(), await run.steps()]).toMatchObject([
      "completed",
      [{ kind: "error", name: "next", category: "step_refused" }],
    ]);
    expect(JSON.stringify(await run.explain())).toContain("step_refused");
  },
);

test("a chain of 150 detached pages ends", async () => {
  const e = await engine();
  const page = task<number>("page");
  const last = signal<unknown>();
  const w = worker().on(page, async (at, steps) => {
    if (at === 150) last.resolve(at);
    else await steps.spawn("next", page, at + 1, { detached: true }).catch(last.resolve);
  });
  await e.start(w);
  await e.client.submit(page, 1);
  expect(await last).toBe(150);
});

test("onError turns the error of a body into a delay or a final error", async () => {
  const e = await engine();
  const calls: string[] = [];
  const later = new Date((await e.now()).getTime() + 3_600_000);
  const onError = (error: unknown) => (String(error).includes("429") ? new Delay(later) : undefined);
  const w = worker({ stepDefaults: { onError } }).on("sync", async (_, steps) => {
    const call = (error: string) => () => {
      if (calls.push(error) !== calls.indexOf(error) + 2) throw new Error(error);
    };
    await steps.run("limited", call("429"));
    await steps.run("flaky", call("500"));
    await steps.run("gone", call("404"), {
      onError: () => Promise.resolve(new Permanent("gone", { category: "gone" })),
    });
  });
  await e.start(w);
  const run = await e.client.submit("sync");
  await e.advance({ minutes: 30 });
  expect(calls).toEqual(["429"]);
  await expect(run.result()).rejects.toMatchObject({ category: "gone" });
  expect(calls).toEqual(["429", "429", "500", "500", "404"]);
});

test.for(["body", "child"])("a second delay on the stored failure of a %s gets a warning", async (kind) => {
  const e = await engine();
  const fail = () => Promise.reject<void>(new Permanent("429"));
  const w = worker()
    .on("call", fail)
    .on("sync", async (_, steps) => {
      const later = new Date((await steps.busy(e.now())).getTime() + 3_600_000);
      await (kind === "body" ? steps.run("call", fail) : steps.call("call", "call", 0)).catch(() => {
        throw new Delay(later);
      });
    });
  await e.start(w);
  await e.client.submit("sync");
  const warnings = () => w.lines.filter((line) => line.includes("onError"));
  await e.advance({ minutes: 30 });
  expect(warnings()).toEqual([]);
  await e.advance({ hours: 3 });
  expect(warnings()).toEqual([expect.stringContaining('delays again on the stored error of step "call"')]);
});

test("a task waits twice as long for its codec each time, up to five minutes", async () => {
  const e = await engine({
    codec: new Codec({ layers: [encryption({ keys: { a: "00".repeat(32) }, current: "a" })] }),
  });
  const w = worker().on("plain", (payload) => payload);
  await e.start(w);
  await e.client.submit("plain", "secret");
  await e.advance({ minutes: 12 });
  expect(w.lines.flatMap((line) => /queue for (\d+) s/.exec(line)?.[1] ?? []).join()).toBe("5,10,20,40,80,160,300,300");
});

test("a worker that replaces one with other lanes warns", async () => {
  const { url } = await engine();
  const { lines, logger } = recorder();
  for (const lane of ["mail", "mail", "thumbnails"]) {
    const w = new Worker("jobs", { url, logger }).on(task("job", { lane }), () => 0);
    onTestFinished(() => w.stop());
    await w.start();
  }
  expect(lines).toEqual([expect.stringContaining("does not poll its lanes mail.")]);
});

test("a step that reverses another drops its undo", async () => {
  const e = await engine();
  let stock = 10;
  const w = worker()
    .on("release", () => ++stock)
    .on("order", async (_, steps) => {
      for (const item of [steps.scope("kept"), steps.scope("returned")]) {
        await item.run(["reserve", 1], () => --stock, { undo: () => child("release", 0) });
      }
      await steps.scope("returned").run("release", () => ++stock, { undoes: ["reserve", 1] });
      throw new Permanent("the card is declined");
    });
  await e.start(w);
  await expect((await e.client.submit("order")).result()).rejects.toThrow("declined");
  await e.advance();
  expect(stock).toBe(10);
});

test.for(
  Object.entries<(steps: Steps, body: () => number) => unknown>({
    "has no result in this run": (steps, body) => steps.run("release", body, { undoes: "reserved" }),
    "undo and undoes cannot be combined": (steps, body) =>
      steps.run("release", body, { undoes: "reserve", undo: () => child("a", 0) }),
  }),
)("undoes is misuse before the body: %s", async ([fault, release]) => {
  const e = await engine();
  let calls = 0;
  const w = worker().on("order", async (_, steps) => {
    await steps.run("reserve", () => 0);
    await release(steps, () => ++calls);
  });
  await e.start(w);
  await expect((await e.client.submit("order")).result()).rejects.toThrow(
    new RegExp(`^Misuse of steps: step .*: .*${fault}`),
  );
  expect(calls).toBe(0);
});

test("a join that would drop results or leaves a choice open is refused", async () => {
  const flow = (await engine()).client.flow("quotes");
  const all = ["a", "b", "c"].map((name) => flow.add(name, "quote"));
  expect(() => flow.add("vague", "pick", null, { after: all, quorum: 2 })).toThrow("pass cancelRest");
  flow.add("explicit", "pick", null, { takes: all, quorum: 1, cancelRest: false });
  flow.add("whole", "sum", null, { after: all, quorum: 3 });
  flow.add("named", "sum", null, { takes: all, results: true });
  flow.add("single", "sum", null, { takes: all[0] });
  expect(Object.keys((await flow.submit()).ids)).toHaveLength(7);

  flow.add("chord", "sum", null, { takes: all });
  await expect(flow.submit()).rejects.toThrow(/chord.*results/);
});

test("the retries of a task get a warning where a step ignores them", async () => {
  const e = await engine();
  const w = worker();
  const tasks = [
    task("never", { retries: 0 }),
    task("often", { retries: 10 }),
    task("same", { retries: 3 }),
    task("aware", { retries: 10, stepDefaults: { retries: 1 } }),
  ];
  const stepless = task("stepless", { retries: 10 });
  for (const one of tasks)
    w.on(one, async (_, steps) => [await steps.run("a", () => 0), await steps.run("b", () => 0)]);
  await e.start(w.on(stepless, (_, _steps, ctx) => ctx.id));
  for (const one of [...tasks, stepless]) await (await e.client.submit(one)).result();
  expect(w.lines).toEqual([
    expect.stringContaining("retries: 0 on the task never"),
    expect.stringContaining("on the task often"),
  ]);
});

test("putQuota creates a quota, and replaces its limits", async () => {
  const { client } = await engine();
  const limits = async () => (await client.call("list_quota_policies", {})).items;
  await client.putQuota("api", { concurrency: 6 });
  expect(await limits()).toMatchObject([{ name: "api", max_concurrent: 6 }]);
  await client.putQuota("api", { rate: { limit: 2, per: { seconds: 1 } } });
  expect(await limits()).toMatchObject([{ max_concurrent: 0, max_requests_per_window: 2, window_seconds: 1 }]);
});

test("putQuota sets a total, and lifts what it leaves out", async () => {
  const { client } = await engine();
  const total = async () => (await client.call("list_quota_policies", {})).items[0]?.total;
  await client.putQuota("api", { concurrency: 2, total: { concurrency: 20 } });
  expect(await total()).toMatchObject({ max_concurrent: 20 });
  await client.putQuota("api", { total: { rate: { limit: 9, per: { seconds: 5 } } } });
  expect(await total()).toMatchObject({ max_concurrent: 0, max_requests_per_window: 9, window_seconds: 5 });
  await client.putQuota("api", { concurrency: 2 });
  expect(await total()).toBeUndefined();
  await expect(client.putQuota("api", { total: 20 as never })).rejects.toThrow("{ concurrency: 20 }");
});

test("putQuota refuses a limit of 0, and does not warn of a limit that is left out", async () => {
  const { lines, logger } = recorder();
  const client = new Client({ url: (await engine()).url, logger });
  for (const concurrency of [6, 2]) await client.putQuota("api", { concurrency });
  expect(lines).toEqual([]);
  for (const zero of [{ concurrency: 0 }, { rate: { limit: 0, per: { seconds: 1 } } }, { total: { concurrency: 0 } }])
    await expect(client.putQuota("api", zero)).rejects.toThrow("must be at least 1");
});

test.for([
  { wasEncrypted: false, spread: false, payload: Uint8Array.of(0xff) },
  { wasEncrypted: false, spread: true, payload: 5 },
  { wasEncrypted: true, spread: false, payload: 5 },
])("an adopted child with a plain payload gets a warning: %o", async ({ wasEncrypted, spread, payload }) => {
  const codec = new Codec({ layers: [encryption({ keys: { a: "00".repeat(32) }, current: "a" })] });
  const { url } = await engine();
  const shop = (codec?: Codec) =>
    worker({ url, codec }).on("order", (_, steps) => steps.call("pay", "pay", payload, { spread }));
  const before = shop(wasEncrypted ? codec : undefined).on(task("pay", { input: bytes }), () =>
    Promise.reject(new Permanent("no stock")),
  );
  await before.start();
  const run = await new Client({ url, codec }).submit("order");
  expect(await run.wait()).toBe("failed");
  await before.stop();
  const after = shop(codec).on(task("pay", { input: bytes }), () => 100);
  await after.start();
  await until(() => run.replay());
  expect(await run.result()).toBe(100);
  const warnings = after.lines.filter((line) => /"pay".*predates encryption/.test(line));
  expect(warnings).toHaveLength(wasEncrypted ? 0 : 1);
});

test("with finishStarted, a workflow that has spent its budget goes on after a sleep", async () => {
  const e = await engine();
  await e.client.createBudget("tokens", { limits: { tokens: 10 }, finishStarted: true });
  const w = worker().on("write", async (_, steps, ctx) => {
    await steps.run("ask", () => ctx.spend("tokens", { tokens: 10 }));
    await steps.sleep("pause", { hours: 1 });
  });
  await e.start(w);
  expect(await (await e.client.submit("write", 0, { budgets: ["tokens"] })).wait()).toBe("completed");
});

test("rejections end a quorum that asks for it", async () => {
  const e = await engine();
  const w = worker().on("release", async (_, steps) => {
    const lone = await steps.wait("lone", Wait.approval());
    const board = await steps.wait("board", Wait.quorum(2, ["ann", "bob", "cy"], { untilRejected: true }));
    return [lone, board].map(({ how, isApproved, isRejected, signals }) => [
      how,
      isApproved,
      isRejected,
      signals.length,
    ]);
  });
  await e.start(w);
  const run = await e.client.submit("release");
  for (const key of ["lone", "ann", "bob"]) await run.reject(key);
  expect(await run.result()).toEqual([
    ["satisfied", false, true, 1],
    ["rejected", false, true, 2],
  ]);
});

test("a vote through a key is refused while an earlier holder waits at that step", async () => {
  const e = await engine();
  await e.start(worker().on("publish", async (_, steps) => (await steps.wait("review", Wait.approval())).isApproved));
  const submit = async () => {
    const run = await e.client.submit("publish", 0, { debounce: { key: "doc", wait: { seconds: 1 } } });
    await e.advance({ seconds: 2 });
    await until(async () => expect((await run.status()).public_state).toBe("suspended"));
    return run;
  };
  const first = await submit();
  const second = await submit();
  const found = (await e.client.find("publish", { singleton: "doc" }))!;
  await expect(found.approve("review")).rejects.toThrow("also waiting");
  await first.reject("review");
  await found.approve("review");
  expect([await first.result(), await second.result()]).toEqual([false, true]);
});
