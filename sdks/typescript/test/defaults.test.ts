// The values that an actor's message has not been given: its times, and the defaults of its state.
import { inspect } from "node:util";
import { actor, Client, Codec, encryption, method } from "leasehold";
import { expect, test } from "vitest";
import { z } from "zod";
import { engine, proxy, until, worker } from "./rig.js";

test("each message has the time at which it was stored, also in a batch", async () => {
  const e = await engine();
  const Lot = actor("lot", { state: {}, methods: { bid: method<number, number>({ pure: true }) } });
  const runs = [];
  for (let bid = 0; bid < 4; bid++) {
    runs.push(await e.client.actor(Lot, "a").submit.bid(bid));
    await e.advance({ hours: 1 });
  }
  await e.start(worker().actor(Lot, { bid: (me) => Math.round((me.now.getTime() - me.sentAt.getTime()) / 3_600_000) }));
  expect(await Promise.all(runs.map((run) => run.result()))).toEqual([4, 3, 2, 1]);
});

const Order = actor("order", {
  state: z.object({
    id: z.string().default(() => crypto.randomUUID()),
    audit: z.object({ at: z.number() }).default(() => ({ at: Date.now() })),
    count: z.number().default(0),
  }),
  methods: { open: method<void, unknown>() },
});

test.for([undefined, { count: 1 }, { id: "given" }, { id: "given", audit: { at: 1 } }])(
  "all runs see the defaults that a step has seen, with the stored state %o",
  async (stored) => {
    const e = await engine();
    if (stored) await e.setState(Order.at("a"), stored);
    const order = e.client.actor(Order, "a");
    const names = async () => (await run.steps()).flatMap(({ name }) => name ?? []);
    let before: string[] = [];
    const w = worker().actor(Order, {
      async open(me, _, steps) {
        const seen = await steps.run("send", async () => ((before = await names()), me.state));
        await steps.sleep("pause", { hours: 1 });
        await steps.run("again", () => 0);
        return seen;
      },
    });
    const run = await order.submit.open();
    await e.start(w);
    expect(await run.result()).toEqual(await order.state());
    const drawn = ["id", "audit"].filter((field) => !(field in (stored ?? {})));
    expect([before, w.lines]).toEqual([drawn.length > 0 ? ["leasehold.defaults"] : [], []]);
    const [first] = await run.steps();
    if (drawn.length > 0) expect([Object.keys(first!.value as object), first!.took_ms]).toEqual([drawn, undefined]);
  },
);

test("a body does not start if the defaults cannot be stored", async () => {
  const e = await engine();
  const seen: string[] = [];
  let refusals = 0;
  const url = await proxy(e.url, (_, response, body) => {
    if (!body.includes("leasehold.defaults") || refusals++ > 0) return false;
    return response.writeHead(401).end('{"code":"unauthorized","error":"revoked"}');
  });
  const w = worker({ url }).actor(Order, { open: (me, _, steps) => steps.run("send", () => seen.push(me.state.id)) });
  await w.start();
  const order = new Client({ url: e.url }).actor(Order, "a");
  await order.open();
  expect([refusals, seen]).toEqual([2, [(await order.state()).id]]);
});

test("an assigned field is stored, also with its default value", async () => {
  const e = await engine();
  const state = { opt: false, mail: { daily: false } };
  const User = actor("user", { state, methods: { act: method<string, unknown>() } });
  const w = worker().actor(User, {
    act(me, how) {
      if (how === "field" || how === "deleted") me.state.opt = false;
      if (how === "nested") me.state.mail.daily = false;
      if (how === "whole") me.state = { ...me.state };
      if (how === "deleted") me.delete();
      return [structuredClone(me.state), inspect(me.state)];
    },
  });
  await e.start(w);
  await e.setState(User.at("added"), { mail: { daily: false } });
  const cases = { field: state, nested: state, whole: state, read: null, deleted: null, added: state };
  for (const [key, stored] of Object.entries(cases)) {
    expect(await e.client.actor(User, key).act(key === "added" ? "field" : key)).toEqual([state, inspect(state)]);
    expect(await e.client.actor("user", key).state(), key).toEqual(stored);
  }
});

test("a worker declares its schemas", async () => {
  const e = await engine();
  const Twin = actor("twin", { state: {}, schema: 2, methods: { ping: method() } });
  const w = worker({ url: e.url }).actor(Twin, { ping() {} });
  await w.start();
  await until(async () => expect((await e.client.call("list_tasks", {})).items).toHaveLength(1));
  const [declared] = (await e.client.call("list_tasks", {})).items;
  expect([declared!.actor, w.lines]).toEqual([{ name: "twin", schema: 2 }, []]);
});

test("an import encrypts states and keeps their public fields, and an export reads them", async () => {
  const layers = [encryption({ keys: { a: "00".repeat(32) }, current: "a" })];
  const e = await engine({ codec: new Codec({ layers, public: { room: ["turn"] } }) });
  const items = ["a", "b"].map((key) => ({ name: "room", key, schema: 1, state: { turn: 1, card: "ace" } }));
  await e.client.call("import_actors", { items });
  expect(await e.client.call("import_actors", { items: items.slice(1) })).toMatchObject({ unchanged: 1 });
  const stored = await (await fetch(`${e.url}/v1/actors/room/state?key=a`)).text();
  expect([stored.includes('"ace"'), stored.includes('"turn":1')]).toEqual([false, true]);
  const exported = [];
  for (let cursor: string | null | undefined; cursor !== null;) {
    const page = await e.client.call("export_actors", { cursor });
    exported.push(...page.items);
    cursor = page.next ?? null;
  }
  expect(exported.sort((one, other) => one.key.localeCompare(other.key))).toMatchObject(items);
});

test("an import does not show that the encrypted states of two namespaces are equal", async () => {
  const e = await engine({
    codec: new Codec({ layers: [encryption({ keys: { a: "00".repeat(32) }, current: "a" })] }),
  });
  const items = ["one", "two"].map((namespace) => ({
    namespace,
    name: "room",
    key: "a",
    schema: 1,
    state: { turn: 1 },
  }));
  await e.client.call("import_actors", { items });
  const stored = async (namespace: string) => {
    const response = await fetch(`${e.url}/v1/actors/room/state?key=a&namespace=${namespace}`);
    return ((await response.json()) as { state: unknown }).state;
  };
  expect(await stored("one")).not.toEqual(await stored("two"));
});
