// Removing unused objects, and retiring a key.
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import * as lh from "leasehold";
import { Client, Codec, codecUsage, reencrypt, removeUnused, schedule } from "leasehold";
import { expect, test } from "vitest";
import { z } from "zod";
import { engine, folder, proxy, recorder, signal, until, worker } from "./rig.js";

const LARGE = "x".repeat(40_000);
const month = { olderThan: { days: 30 } };
const rarely = { cron: "0 0 29 2 *" };

/** A user's own store, whose objects a test can age. */
class Shelf implements lh.Store {
  readonly objects = new Map<string, { data: Uint8Array; time: number }>();
  beforeDelete?: () => Promise<unknown>;
  afterList?: () => Promise<unknown>;
  beforeGet?: () => Promise<unknown>;

  put(name: string, data: Uint8Array) {
    this.objects.set(name, { data, time: Date.now() });
    return Promise.resolve();
  }

  async get(name: string) {
    await this.#once("beforeGet");
    const found = this.objects.get(name);
    return found ? Promise.resolve(found.data) : Promise.reject(new Error("it is missing"));
  }

  async *list() {
    const entries = [...this.objects].map(([name, { time }]) => ({ name, time: new Date(time) }));
    await this.#once("afterList");
    yield* entries;
  }

  async delete(name: string) {
    await this.#once("beforeDelete");
    this.objects.delete(name);
  }

  async #once(hook: "afterList" | "beforeDelete" | "beforeGet") {
    const act = this[hook];
    this[hook] = undefined;
    await act?.();
  }

  age(days = 31) {
    for (const object of this.objects.values()) object.time -= days * 86_400_000;
  }

  names = () => [...this.objects.keys()].filter((name) => !name.includes(".")).sort();

  monthLater(client: Client, options = {}) {
    this.age();
    return removeUnused(client, { ...month, ...options });
  }
}

const word = lh.method({ input: z.string(), pure: true });
const Cart = lh.actor("cart", {
  state: z.object({ text: z.string().default(""), count: z.number().default(0) }),
  methods: { read: lh.method({ output: z.string(), pure: true }), refuse: word, start: word, tick: word },
});

const cartWorker = (options: lh.WorkerOptions) =>
  worker(options).actor(Cart, {
    read: (me) => me.state.text,
    refuse: (_, word) => Promise.reject(new lh.Permanent(word)),
    start: (me, word) => void me.remind("tick", { every: { days: 1 } }).tick(word),
    tick: (me, word) => void (me.state.count += word.length),
  });

function ring(names: string[], options?: lh.CodecOptions) {
  const keys = Object.fromEntries(names.map((name) => [name, name.at(-1)!.repeat(64)]));
  return new Codec({ layers: [lh.encryption({ keys, current: names.at(-1)! })], ...options });
}

async function put(client: Client, text: string, key = "ann") {
  const { version = null } = await client.call("read_actor", { name: "cart", key });
  await client.call("put_actor", { name: "cart", key, state: { text, count: 0 }, schema: 1, if_version: version });
}

async function stored(url: string, key = "ann") {
  const answer = await fetch(`${url}/v1/actors/cart/state?key=${key}`);
  return (await answer.json()) as { state: Record<string, unknown> | null; schema: number };
}

async function shelved(db?: string, shelf = new Shelf()) {
  const { lines, logger } = recorder();
  const codec = new Codec({ store: shelf });
  const e = await engine({ codec, db });
  return { e, shelf, codec, lines, logger, client: new Client({ url: e.url, codec, logger }) };
}

test("an object goes a period after its mark, and a dry run changes nothing", async () => {
  const { shelf, client } = await shelved();
  await put(client, LARGE);
  const names = shelf.names();
  await put(client, "small");
  await expect(removeUnused(client, {} as never)).rejects.toThrow("olderThan");
  expect([await removeUnused(client, month), await shelf.monthLater(client, { dryRun: true })]).toEqual([[], []]);
  expect([await shelf.monthLater(client), await removeUnused(client, month)]).toEqual([[], []]);
  expect([await shelf.monthLater(client, { dryRun: true }), shelf.names()]).toEqual([names, names]);
  expect([await removeUnused(client, month), shelf.objects.size]).toEqual([names, 0]);
});

test("a client of another engine removes nothing", async () => {
  const { shelf, client } = await shelved();
  const other = await shelved(join(folder(), "db"), shelf);
  await put(client, LARGE);
  // Both schedules have the very same object.
  for (const one of [client, other.client]) await one.putSchedule(schedule("report", "t", LARGE, rarely));
  await other.client.deleteSchedule("report");
  for (let round = 0; round < 3; round++) expect(await shelf.monthLater(other.client, { adopt: true })).toEqual([]);
  expect(other.lines.join()).toContain("2 objects belong to another engine");
  expect((await client.actor(Cart, "ann").state()).text).toBe(LARGE);
  expect((await client.getSchedule("report")).execution!.payload).toBe(LARGE);
});

test("a fresh backup keeps an old state that has just changed", async () => {
  const path = folder();
  const live = await shelved(join(path, "live.db"));
  const { shelf } = live;
  await put(live.client, LARGE);
  shelf.age();
  const backup = await fetch(`${live.e.url}/v1/admin/backup`, { method: "POST" });
  writeFileSync(join(path, "backup.db"), Buffer.from(await backup.arrayBuffer()));
  await put(live.client, "changed");
  expect(await removeUnused(live.client, month)).toEqual([]);
  const { client } = await shelved(join(path, "backup.db"), shelf);
  expect((await client.actor(Cart, "ann").state()).text).toBe(LARGE);
  expect(await shelf.monthLater(client, { adopt: true })).toEqual([]);
  await put(client, "changed");
  expect([(await shelf.monthLater(client)).length, (await shelf.monthLater(client)).length]).toEqual([0, 1]);
});

test("a copy of the store removes no object of the original", async () => {
  const path = folder();
  const { e, shelf, client } = await shelved(join(path, "live.db"));
  await put(client, LARGE);
  const backup = await fetch(`${e.url}/v1/admin/backup`, { method: "POST" });
  writeFileSync(join(path, "copy.db"), Buffer.from(await backup.arrayBuffer()));
  await put(client, `${LARGE}later`, "bob");

  const copy = await shelved(join(path, "copy.db"), shelf);
  await put(copy.client, "changed");
  for (let round = 0; round < 3; round++) expect(await shelf.monthLater(copy.client)).toEqual([]);
  expect((await client.actor(Cart, "ann").state()).text).toBe(LARGE);
  expect((await client.actor(Cart, "bob").state()).text).toBe(`${LARGE}later`);
});

test("a submit during the deletes keeps its object", async () => {
  const { e, shelf, codec } = await shelved();
  const submit = () => e.client.submit("t", LARGE, { singleton: "monthly", retention: { seconds: 1 } });
  await (await submit()).cancel();
  await e.advance({ minutes: 1 });
  await e.client.call("trim_retention", {});
  expect((await e.client.call("search_executions", {})).items).toEqual([]);
  const runs: Awaited<ReturnType<typeof submit>>[] = [];
  shelf.beforeDelete = async () => runs.push(await submit());
  expect([await shelf.monthLater(e.client), await shelf.monthLater(e.client)]).toEqual([[], []]);
  await e.start(worker({ codec }).on("t", (text) => String(text).length));
  expect(await runs[0]!.result()).toBe(LARGE.length);
});

test("no mark is due that another call has just put, or that a write without a note has followed", async () => {
  const { shelf, client } = await shelved();
  await put(client, LARGE);
  await put(client, "small");
  shelf.afterList = () => removeUnused(client, month);
  expect(await shelf.monthLater(client)).toEqual([]);
  shelf.age(1);
  const [name] = shelf.names();
  await shelf.put(name!, await shelf.get(name!));
  expect([await shelf.monthLater(client), await shelf.monthLater(client)]).toEqual([[], [name]]);
});

test("objects that are written without the id of the store have no owner, and go only after an adoption", async () => {
  const { e, shelf, codec, client, lines, logger } = await shelved();
  const url = await proxy(e.url, ({ url }, response) => url === "/v1/whoami" && response.end('{"kind":"open"}'));
  const blind = new Client({ url, codec, logger });
  await put(blind, `${LARGE}1`);
  const unused = shelf.names();
  await put(blind, LARGE);
  await expect(shelf.monthLater(blind)).rejects.toThrow("did not report the id of its store");
  await expect(shelf.monthLater(blind, { adopt: true })).rejects.toThrow("did not report the id of its store");
  expect(shelf.objects.size).toBe(2);
  expect([await shelf.monthLater(client), await shelf.monthLater(client)]).toEqual([[], []]);
  expect(lines.join()).toMatch(/2 objects have no owner/);
  expect((await codecUsage(client)).unowned).toBe(2);
  expect([await shelf.monthLater(client, { adopt: true }), (await codecUsage(client)).unowned]).toEqual([[], 0]);
  expect([await shelf.monthLater(client), shelf.names().length]).toEqual([unused, 1]);
});

test("a message writes an equal state once under the current key, if it fits", async () => {
  const { e, shelf: store, client: plain } = await shelved();
  const old = new Client({ url: e.url, codec: ring(["k1"], { store }) });
  const codec = ring(["k1", "k2"], { store });
  const client = new Client({ url: e.url, codec });
  await e.start(cartWorker({ codec }));
  const cases = [plain, old].flatMap((writer) => ["a", LARGE].map((text) => ({ writer, text })));
  for (const [at, { writer, text }] of cases.entries()) {
    const key = `c${at}`;
    await put(writer, text, key);
    await expect(client.actor(Cart, key).refuse("not today")).rejects.toMatchObject({ reason: "not today" });
    expect(await client.actor(Cart, key).read()).toBe(text);
    const written = await stored(e.url, key);
    await client.actor(Cart, key).read();
    expect(await stored(e.url, key)).toEqual(written);
    expect((await codecUsage(client)).places.k2).toContain(`state default/cart/${key}`);
  }
  await client.actor(Cart, "nobody").read();
  expect((await stored(e.url, "nobody")).state).toBeNull();
});

test("usage counts each kind of value once, names missing objects, and hides none that it cannot open", async () => {
  const store = new Shelf();
  const codec = ring(["k1"], { store, reasons: true });
  const e = await engine({ codec });
  const { client } = e;
  await put(client, LARGE);
  const unknown = { keys: { "?": 1 }, places: { "?": ["state default/cart/ann"] }, missing: [], unowned: 0 };
  expect(await codecUsage(new Client({ url: e.url }))).toEqual(unknown);
  const missing = store.names();
  await store.delete(missing[0]!);
  expect(await codecUsage(client)).toEqual({ keys: {}, places: {}, missing, unowned: 0 });
  expect(await reencrypt(client)).toEqual({ states: 0, schedules: 0, skipped: ["state default/cart/ann"] });

  await e.start(
    worker({ codec })
      .on("t", (_, steps) => steps.run("a", () => LARGE))
      .on("emit", async (_, _steps, ctx) => void (await Promise.all(Array.from({ length: 1001 }, () => ctx.emit("a")))))
      .on("fail", () => Promise.reject(new lh.Permanent("secret"))),
  );
  const counts = [];
  for (const kind of ["t", "emit", "fail"]) {
    await (await client.submit(kind, "payload")).wait();
    counts.push((await codecUsage(client)).keys.k1);
  }
  await (await client.submit("t", null, { lane: "nobody" })).send("topic", Uint8Array.of(254));
  expect([...counts, (await codecUsage(client)).keys.k1]).toEqual([3, 1005, 1007, 1008]);
});

test("reencrypt keeps digits, order and schema, and leaves a state that is busy or too large", async () => {
  const codec = ring(["k1"], { public: { cart: ["open"] } });
  const e = await engine({ codec });
  const plain = new Client({ url: e.url });
  const text = '{"z":9007199254740993,"1":0.10000000000000000001,"open":true}';
  const send = (path: string, body: string) =>
    fetch(`${e.url}/v1/${path}`, { method: "PUT", body, headers: { "content-type": "application/json" } });
  await send("actors/cart/state?key=ann", `{"schema":3,"state":${text}}`);
  await send("schedules/s", `{"every_ms":86400000,"execution":{"kind":"t","payload":${text}}}`);
  await put(plain, "x".repeat(900_000), "full");
  await plain.call("put_actor", { name: "slow", key: "a", state: {}, schema: 1 });
  const begun = signal();
  const done = signal();
  const Slow = lh.actor("slow", { state: z.object({}), methods: { work: lh.method({}) } });
  await e.start(cartWorker({ codec }).actor(Slow, { work: () => (begun.resolve(), done) }));
  const working = e.client.actor(Slow, "a").work();
  await begun;
  const { states, schedules, skipped } = await reencrypt(e.client);
  done.resolve();
  await working;
  expect([states, schedules, skipped.sort()]).toEqual([1, 1, ["state default/cart/full", "state default/slow/a"]]);
  const { state, schema } = await stored(e.url);
  const { execution } = (await (await fetch(`${e.url}/v1/schedules/s`)).json()) as {
    execution: Record<string, object>;
  };
  expect([schema, state!.open]).toEqual([3, true]);
  for (const envelope of [state, execution.payload]) {
    expect(Buffer.from(await codec.decode(Buffer.from(JSON.stringify(envelope)))).toString()).toBe(text);
  }
  await e.client.actor(Cart, "full").start("a");
});

test.for([undefined, "0 0 1 1 *"])(
  "reencrypt skips a schedule that is edited or deleted meanwhile: %s",
  async (cron) => {
    const store = new Shelf();
    const { client: old, url } = await engine({ codec: ring(["k1"], { store }) });
    await old.putSchedule(schedule("report", "t", LARGE, rarely));

    // The payload's object is read after the schedule.
    store.beforeGet = () =>
      cron ? old.putSchedule(schedule("report", "t", 1, { cron })) : old.deleteSchedule("report");
    const done = await reencrypt(new Client({ url, codec: ring(["k1", "k2"], { store }) }));
    expect(done).toEqual({ states: 0, schedules: 0, skipped: ["schedule default/report"] });
    expect((await old.call("list_schedules", {})).items.map((one) => one.cron)).toEqual(cron ? [cron] : []);
  },
);

test("a key is retired by following the manual", async () => {
  const store = lh.folderStore(folder());
  const e = await engine({ now: new Date("2030-01-01") });
  const raw = lh.task("raw", { input: lh.bytes });
  let running: lh.Worker | undefined;
  async function deploy(...names: string[]) {
    await running?.stop();
    const codec = ring(names, { store });
    running = cartWorker({ url: e.url, codec })
      .on("size", (given) => String(given).length)
      .on(raw, (given) => given.length)
      .schedules("shop", [schedule("declared", "size", "abc", rarely)]);
    await running.start();
    return new Client({ url: e.url, codec });
  }
  async function definitions(client: Client) {
    const views = await Promise.all(["large", "flow"].map((name) => client.getSchedule(name)));
    return views.map((view) => ({ ...view, version: null, schedule: { ...view.schedule, updated_at: null } }));
  }

  await put(e.client, "plain", "plain");
  let client = await deploy("k1");
  await put(client, "small", "small");
  await put(client, LARGE, "large");
  await client.actor(Cart, "ann").start("four");
  const flow = client.flow("f");
  flow.add("last", "size", LARGE, { after: flow.add("first", raw, Uint8Array.of(255)) });
  const terms = { overlap: "queue", catchUp: "all", jitter: { seconds: 5 }, timeZone: "Europe/Oslo" } as const;
  await client.putSchedule(schedule("large", "size", LARGE, { ...rarely, ...terms }));
  await client.putSchedule(schedule("flow", flow, undefined, { every: { days: 400 } }));
  await client.pauseSchedule("large");
  const before = await definitions(client);

  client = await deploy("k1", "k2");
  await until(async () => expect((await codecUsage(client)).places.k2).toContain("schedule default/shop:declared"));
  expect(await reencrypt(client)).toEqual({ states: 3, schedules: 2, skipped: [] });
  expect(await definitions(client)).toEqual(before);
  expect((await codecUsage(client)).places.k1![0]).toBe("reminder default/cart/ann/tick");
  await client.actor(Cart, "ann").start("four");
  await client.call("set_retention", { max_age_ms: 3_600_000 });
  await e.advance({ hours: 2 });
  await client.call("trim_retention", {});
  expect((await codecUsage(client)).keys).toEqual({ k2: 8 });

  client = await deploy("k2");
  const texts = await Promise.all(["plain", "small", "large"].map((key) => client.actor(Cart, key).read()));
  expect(texts).toEqual(["plain", "small", LARGE]);
  for (const [name, size] of Object.entries({ large: LARGE.length, "shop:declared": 3 })) {
    expect(await client.execution((await client.triggerSchedule(name)).execution_id!).result()).toBe(size);
  }
  await e.advance({ days: 1 });
  await until(async () => expect((await client.actor(Cart, "ann").state()).count).toBe(4));
});
