// The methods and states of actors.
import { actor, child, Client, type ExecutionFailed, method, type MethodHandlers, Permanent, Wait } from "leasehold";
import { expect, test } from "vitest";
import { z } from "zod";
import { engine, proxy, signal, until, worker } from "./rig.js";

const State = z.object({ lines: z.array(z.object({ value: z.number() })).default([]), note: z.unknown().optional() });
const Log = actor("log", {
  state: State,
  schema: 2,
  migrate: (_, { values }) => ({ lines: (values as number[]).map((value) => ({ value })) }),
  methods: {
    add: method({ pure: true, input: z.number(), output: z.number() }),
    name: method<void, string>({ pure: true }),
    act: method<void, unknown>(),
  },
});
type Handlers = MethodHandlers<z.infer<typeof State>, typeof Log.methods>;

const handlers: Handlers = {
  add(me, value) {
    me.state.lines.push({ value });
    if (value < 0) throw value === -1 ? new Permanent("negative", { category: "sign" }) : new RangeError("a bug");
    return me.state.lines.length;
  },
  name: (me) => me.ctx.id,
  act: () => undefined,
};

const KEY = "a/b &ü";

async function started(options?: { rerun: boolean }) {
  const e = await engine();
  const notes: unknown[] = [];
  const w = worker()
    .actor(Log, handlers)
    .on("note", (note) => notes.push(note));
  await e.start(w, options);
  const log = e.client.actor(Log, KEY);
  return { e, w, log, notes, act: (act: Handlers["act"]) => (e.stub(Log, { act }), log.act()) };
}

test("the slots for tasks and those for actors are listed separately", async () => {
  const { e } = await started();
  const { items } = await e.client.call("list_workers", {});
  expect(items.map(({ lanes, slots }) => [lanes, slots])).toEqual([
    [["default"], items[0]?.slots],
    [["leasehold.actors"], items[0]?.slots],
  ]);
});

test("a wrong definition or call is refused with its remedy", async () => {
  expect(() => actor("a", { state: {}, methods: { then: method() } })).toThrow("rename the method");
  expect(() => actor("a b")).toThrow("without slashes, commas or spaces");
  expect(() => Log.at("")).toThrow("1 to 256 bytes");
  expect(() => worker().actor(Log, { ...handlers, add: (_me, _value, _steps) => 1 })).toThrow("cannot use steps");
  expect(() => worker().actor(Log, {} as Handlers)).toThrow("log.add must be declared");
  await expect(new Client().actor(Log, "a").ask("sub")).rejects.toThrow("its methods are add, name, act");
  await expect(new Client().actor("log", "a").tell("add", "x".repeat(200_000))).rejects.toThrow("payload_too_large");
});

test("a state that would change on its way fails the method, and names the field", async () => {
  const { log, act } = await started();
  await log.add(1);
  for (const at of [new Date(), new Map(), NaN, 1n, [undefined]]) {
    await expect(act((me) => void (me.state.note = { at }))).rejects.toThrow(/note.at(.0)? would be read back/);
  }
  await expect(act((me) => void Object.assign(me.state, { typo: 1 }))).rejects.toThrow("typo would be read back");
  await expect(act((me) => void (me.state.note = "x".repeat(1e6)))).rejects.toThrow("its largest field is note");
  expect(await log.state()).toEqual({ lines: [{ value: 1 }] });
});

test("a default is not shared between keys, and is stored only if it varies", async () => {
  const { e, act } = await started();
  const deep = z.object({ list: z.array(z.number()) }).default({ list: [] });
  const state = z.object({ id: z.string().default(() => crypto.randomUUID()), deep });
  const Session = actor("session", { state, methods: { id: method<void, string>(), push: method<void, number>() } });
  await e.start(worker().actor(Session, { id: (me) => me.state.id, push: (me) => me.state.deep.list.push(0) }));
  const a = e.client.actor(Session, "a");
  const b = e.client.actor(Session, "b");
  expect([await a.id(), await a.push(), await b.push(), await e.client.actor(Session, "c").push()]).toEqual([
    await a.id(),
    1,
    1,
    1,
  ]);
  await act(() => 0);
  expect(await e.client.actor("log", KEY).state()).toBeNull();
});

test("a state is migrated, keeps unknown members, and is deleted", async () => {
  const { e, w, log, act } = await started();
  const plain = e.client.actor("log", KEY);
  const states = log.watch();
  await e.setState(Log.at(KEY), { values: [5] }, { schema: 1 });
  expect((await states.next()).value).toMatchObject({ state: { lines: [{ value: 5 }] } });
  expect([await log.add(6), await plain.state()]).toEqual([2, { lines: [{ value: 5 }, { value: 6 }] }]);
  await e.setState(Log.at(KEY), { newer: { value: 1 } }, { schema: 2 });
  expect([await log.add(1), await log.add(1), await plain.state()]).toMatchObject([1, 2, { newer: { value: 1 } }]);
  expect(w.lines).toEqual([expect.stringContaining("does not declare, which are preserved: newer")]);
  await act((me) => me.delete());
  for await (const { version } of states) if (version === null) break;
});

test("a state that cannot be used parks until it is mended", async () => {
  const e = await engine();
  await worker({ url: e.url }).actor(Log, handlers).start();
  for (const [key, edit] of Object.entries({
    "schema version 3": '"schema":3,"state":{}',
    "lose lines.0.more": '"schema":2,"state":{"lines":[{"value":1,"more":1}]}',
    "lines: Invalid": '"schema":2,"state":{"lines":1}',
    "would round": '"schema":2,"state":{"id":9007199254740993}',
  })) {
    const body = `{"key":"${key}","if_version":null,${edit}}`;
    const headers = { "content-type": "application/json" };
    expect((await fetch(`${e.url}/v1/actors/log/state`, { method: "PUT", body, headers })).status).toBe(200);
    const run = await new Client({ url: e.url }).actor(Log, key).submit.add(1);
    await until(async () => expect((await run.steps())[0]?.reason).toContain(key));
    await e.setState(Log.at(key), {});
    await e.advance({ minutes: 1 });
    expect(await run.result()).toBe(1);
  }
});

test("pure messages share a finish, and each keeps its own outcome", async () => {
  const e = await engine();
  const sizes: number[] = [];
  const log = new Client({ url: e.url }).actor(Log, KEY);
  const runs = await Promise.all([0, 1, 2, 3, -1, 5, -1, 7, -2, 9, 10].map((value) => log.submit.add(value)));
  const last = await log.submit.name();
  let hasRefused = false;
  const url = await proxy(e.url, ({ url }, response, body) => {
    const size = body.split('"messages":')[1]?.match(/"execution_id"/g)?.length ?? 0;
    sizes.push(size);
    if (hasRefused || size < 2) return false;
    // A finish that was refused together with a poll comes again alone.
    hasRefused = url!.endsWith("/finish");
    return response.writeHead(400).end('{"code":"invalid_input","error":"too many reminders"}');
  });
  await worker({ url }).actor(Log, handlers).start();
  expect(await last.result()).toBe(last.id);
  const ends = runs.map((run) => run.result().catch((error: ExecutionFailed) => error.category));
  expect(await Promise.all(ends)).toEqual([1, 2, 3, 4, "sign", 5, "sign", 6, "RangeError", 7, 8]);
  expect([hasRefused, sizes.filter((size) => size > 1).length > 2]).toEqual([true, true]);
});

test("a stale finish runs the method again, but not its steps", async () => {
  const { e, act } = await started();
  let edits = 0;
  const count = await act(async (me, _, steps) => {
    await steps.run("edit", () => e.setState(Log.at(KEY), { lines: [{ value: ++edits }] }));
    return me.state.lines.length;
  });
  expect([count, edits]).toEqual([1, 1]);
});

test("a misuse fails the message with its line, and stores the undo first", async () => {
  const { e, log, notes, act } = await started();
  const other = e.client.actor(Log, "other");
  for (const [remedy, code] of Object.entries<Handlers["act"]>({
    "state changes in": (me, _, steps) => steps.run("a", () => (me.state.note = 1), { undo: (n) => child("note", n) }),
    "tells in the body": (me, _, steps) => void steps.run("a", () => me.tell().add(1)),
    holdsKey: (_me, _, steps) => steps.wait("a", Wait.approval()),
    "another method": (_me, _, steps) => steps.receive("a", "topic"),
    "restart would block": (_me, _, steps) => steps.restart(),
    "would send the message": (_me, _, steps) => steps.tell("a", Log.at("other")).add(1),
    "steps.ask": () => other.tell.add(1).catch(() => "caught"),
    directly: (_me, _, steps) => steps.run("a", () => log.add(1)),
  })) {
    const reason: unknown = expect.stringMatching(`actors.test.ts.*${remedy}`);
    await expect(act(code)).rejects.toMatchObject({ category: "actor_misused", reason });
  }
  await expect(act((me) => void me.remind("idle", { after: { days: 1 } }))).rejects.toThrow("no method was called");
  await e.advance();
  expect([notes, await log.state(), await other.state()]).toEqual([[1], { lines: [] }, { lines: [] }]);
});

test("a method may change its state beside a running body", async () => {
  const { log, act } = await started();
  const changed = signal();
  await act(async (me, _, steps) => {
    const slow = steps.run("slow", () => changed);
    me.state.note = "begun";
    me.state.lines.push(await steps.run("quick", () => ({ value: 4 })));
    changed.resolve();
    await slow;
  });
  expect(await log.state()).toEqual({ note: "begun", lines: [{ value: 4 }] });
});

test("a rejection passes through steps and asks, and poison fails the test", async () => {
  const { e, log } = await started();
  for (const act of [
    (_me, _, steps) => steps.run("a", () => Promise.reject<void>(new Permanent("no", { category: "sign" }))),
    (_me, _, steps) => steps.ask("a", Log.at("other")).add(-1, { undo: null }),
  ] satisfies Handlers["act"][]) {
    e.stub(Log, { act });
    await expect(e.client.execution(await log.tell.act()).result()).rejects.toMatchObject({ category: "sign" });
  }
  await log.tell("add", "unreadable", { retries: 1 });
  await expect(log.add(1)).rejects.toThrow(/has paused the mailbox log.a.b.*does not match/);
});

test("the steps of a tell are retried for long, and their readers get marks", async () => {
  const { e, log } = await started();
  e.stub(Log, {
    async act(me, _, steps) {
      await steps.run("silent", ({ retryCount }) => void expect(retryCount).toBe(1));
      await steps.run("talk", ({ retryCount }) => me.ctx.emit("x").then(() => void expect(retryCount).toBe(4)));
    },
  });
  const run = e.client.execution(await log.tell.act());
  await run.result();
  let seen = "";
  for await (const { text, retriedStep = "" } of run.follow()) seen += text + retriedStep;
  expect(seen).toBe(`${"xtalk".repeat(4)}x`);
});

test("reminders and tasks leave with the end of the method", async () => {
  const { e, notes, act } = await started({ rerun: true });
  const runs: number[] = [];
  e.stub(Log, { add: (_, value) => runs.push(value) });
  await act((me) => {
    me.remind("once", { at: me.now }).add(2);
    me.remind("soon", { within: { hours: 1 } })("add", 1);
    me.remind("never", { after: { seconds: 1 } }).add(3);
    me.forget("never");
    me.tell("note", me.key);
  });
  await e.advance({ hours: 2 });
  expect([notes, runs]).toEqual([[KEY], [2, 2, 1, 1]]);
});

test("a replay repeats an undone ask, and keeps other steps if told to", async () => {
  const { e, log } = await started();
  let calls = 0;
  e.stub(Log, {
    async act(me, _, steps) {
      await steps.run("once", () => calls++);
      const count = await steps.ask("ask", Log.at("other")).add(1, { undo: "add" });
      if (!me.state.lines[0]) throw new Permanent("the log is empty");
      return count + me.state.lines[0].value;
    },
  });
  const run = await log.submit.act();
  expect([await run.wait(), await log.add(10)]).toEqual(["failed", 1]);
  await expect(run.replay()).rejects.toThrow("keep");
  await run.replay({ keepSteps: true });
  expect([await run.result(), calls]).toEqual([13, 1]);
});
