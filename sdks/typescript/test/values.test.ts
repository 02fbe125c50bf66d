// Values arrive as they were sent and stay the same in all runs, or are refused.
import { actor, bytes, child, Client, Codec, encryption, method, task } from "leasehold";
import { expect, test } from "vitest";
import { z } from "zod";
import { engine, parked, worker } from "./rig.js";

const Order = z.object({
  id: z.string().default(() => crypto.randomUUID()),
  at: z.date().default(() => new Date()),
  tags: z.array(z.string()).default([]),
});

test("a step named after a generated default runs once", async () => {
  const e = await engine();
  const pay = task("pay", { input: z.array(Order) });
  const charges: z.infer<typeof Order>[] = [];
  const w = worker().on(pay, async (given, steps) => {
    const made = await steps.run("make", () => ({}) as never, { returns: Order });
    const orders = [...given, made, ...(await steps.close("rest", "order", { returns: Order }))];
    for (const order of orders) {
      await steps.run(["charge", order.id], () => charges.push(order));
      await steps.sleep(["pause", order.id], { hours: 1 });
    }
    expect(orders).toEqual(charges);
  });
  const run = await e.client.submit(pay, [{}, { id: "given" }]);
  for (let count = 0; count < 2; count++) await run.send("order", {});
  await e.start(w);

  await run.result();
  expect([new Set(charges.map(({ id }) => id)).size, charges.length, w.lines]).toEqual([5, 5, []]);
});

test("a payload that is generated as a whole stays the same", async () => {
  const e = await engine();
  const seen = new Set<string>();
  const pay = task("pay", { input: z.string().default(() => crypto.randomUUID()) });
  await e.start(worker().on(pay, (id, steps) => (seen.add(id), steps.sleep("pause", { hours: 1 }))));
  await (await e.client.submit(pay, undefined)).result();
  expect(seen.size).toBe(1);
});

test("an undo gets the generated default that the handler has seen", async () => {
  const e = await engine();
  const refund = task<string, void>("refund");
  const w = worker().on("pay", async (_, steps) => {
    const order = await steps.run("charge", () => ({}) as never, {
      returns: Order,
      undo: ({ id }) => child(refund, id),
    });
    await steps.sleep("pause", { hours: 1 });
    return order.id;
  });
  await e.start(w);
  const run = await e.client.submit("pay");
  const id = await run.result();
  expect(JSON.stringify((await run.steps()).find(({ name }) => name === "charge"))).toContain(id);
});

const LARGE = new TextEncoder().encode('{"id":1234567890123456789}');

test("a task whose payload JavaScript would round waits, and its handler does not run", async () => {
  const e = await engine();
  const seen: unknown[] = [];
  const w = worker().on(task("plain", { input: z.object({ id: z.number() }) }), (payload) => void seen.push(payload));
  await e.start(w);
  await (await e.client.submit("plain", { id: 2 ** 60 })).result();

  const run = await e.client.submit("plain", LARGE);
  await parked(run);
  expect(JSON.stringify(await run.explain())).toContain("would round");
  expect(seen).toEqual([{ id: 2 ** 60 }]);
});

test.for(["payload", "message"])("a workflow parks on a %s that JavaScript would round", async (place) => {
  const e = await engine();
  await e.start(worker().on("flow", (_, steps) => steps.receive("first", "ids")));
  const run = await e.client.submit("flow", place === "payload" ? LARGE : undefined);
  if (place === "message") await run.send("ids", LARGE);
  await expect(run.result()).rejects.toThrow("would round");
});

const key = "00".repeat(32);
const CODECS = { plain: undefined, encrypted: new Codec({ layers: [encryption({ keys: { key }, current: "key" })] }) };
const WAYS = ["plain", "encrypted"] as const;

/** Sends a request whose JSON has the large number, as a program in another language would. */
async function sendRaw(url: string, method: string, way: keyof typeof CODECS, body: (value: string) => string) {
  const value = new TextDecoder().decode((await CODECS[way]?.encode(LARGE)) ?? LARGE);
  const headers = { "content-type": "application/json" };
  const response = await fetch(url, { method, headers, body: body(value) });
  expect(response.ok, await response.text()).toBe(true);
}

const Ids = actor("ids", { state: {}, methods: { add: method<unknown, unknown>({ pure: true }) } });

test.for(WAYS)("an actor's batch does not round an argument: %s", async (way) => {
  const codec = CODECS[way];
  const e = await engine({ codec });
  const seen: unknown[] = [];
  await e.client.actor(Ids, "a").submit.add(2 ** 60);
  await sendRaw(
    `${e.url}/v1/actors/ids/messages?key=a`,
    "POST",
    way,
    (value) => `{"items":[{"method":"add","payload":${value}}]}`,
  );
  await e.start(worker({ codec }).actor(Ids, { add: (_, id) => void seen.push(id) }));
  await expect(e.advance()).rejects.toThrow("would round");
  expect(seen).toEqual([2 ** 60]);
});

test.for(WAYS)("a client does not round an actor's state: %s", async (way) => {
  const e = await engine({ codec: CODECS[way] });
  const Account = actor("account", { state: { id: 0 }, methods: {} });
  await e.setState(Account.at("own"), { id: 2 ** 60 });
  expect(await e.client.actor(Account, "own").state()).toEqual({ id: 2 ** 60 });

  await sendRaw(
    `${e.url}/v1/actors/account/state?key=other`,
    "PUT",
    way,
    (value) => `{"state":${value},"schema":1,"if_version":null}`,
  );
  await expect(e.client.actor(Account, "other").state()).rejects.toThrow("would round");
});

test.for(WAYS)("the results of upstreams keep their digits: %s", async (way) => {
  const codec = CODECS[way];
  const e = await engine({ codec });
  const join = task("join", { input: bytes });
  await e.start(
    worker({ codec })
      .on("id", () => LARGE)
      .on(join, (payload) => new TextDecoder().decode(payload)),
  );
  const flow = e.client.flow("ids");
  flow.add("join", join, undefined as never, { after: flow.add('a "b"', "id"), results: true });
  const text = await e.client.execution((await flow.submit()).ids.join!).result();
  expect(text).toContain('"a \\"b\\"":{"id":1234567890123456789}');
});

test("a client does not round a result", async () => {
  const e = await engine();
  await e.start(worker().on("id", () => LARGE));
  await expect((await e.client.submit("id")).result()).rejects.toThrow("would round");
});

test("an actor's state that JSON would lose is not stored", async () => {
  const e = await engine();
  const Log = actor("log", {
    state: z.object({ last: z.unknown().optional() }),
    methods: { note: method<void, void>() },
  });
  await e.start(worker().actor(Log, { note: (me) => void (me.state.last = new Error("lost")) }));
  await expect(e.client.actor(Log, "a").note()).rejects.toThrow("cannot be stored");
});

test.for([false, true])("with encryption, a summary is stored only with plainSummaries: %s", async (plainSummaries) => {
  const codec = new Codec({ layers: CODECS.encrypted.layers, plainSummaries });
  const e = await engine({ codec });
  const w = worker({ codec }).on("t", (_, _steps, ctx) => ctx.emit({ iban: "DE02" }, { mode: "summary" }));
  await e.start(w);
  const run = await e.client.submit("t");
  await run.result();
  const summary = await e.client.call("read_summary", { execution_id: run.id, attempt_index: 0 });
  expect(JSON.stringify(summary).includes("DE02")).toBe(plainSummaries);
  expect(w.lines.join().includes("plainSummaries")).toBe(!plainSummaries);
});

test("a value whose content JSON drops is refused", async () => {
  const { client } = await engine();
  const error = Object.assign(new Error("no file"), { code: "ENOENT" });
  for (const [value, fault] of [
    [new Response("text"), "the Response;"],
    [{ tries: [{ error }] }, 'Error in "tries.0.error"'],
    [{ at: new Date(NaN) }, 'invalid Date in "at"'],
    [{ file: new ArrayBuffer(1) }, 'ArrayBuffer in "file"'],
  ] as const) {
    await expect(client.submit("lossy", value)).rejects.toThrow(fault);
  }
  await client.submit("sound", [{}, [], null, new Date(0), new URL("a:b"), new (class Empty {})()]);
});

test("call refuses to leave the namespace of its client", async () => {
  const e = await engine();
  await e.client.submit("job");
  const staging = new Client({ url: e.url, namespace: "staging" });
  await expect(staging.call("search_executions", {})).rejects.toThrow('pass namespace: "staging"');
  expect((await staging.call("search_executions", { namespace: "staging" })).items).toEqual([]);
  expect((await staging.call("search_executions", { namespace: undefined })).items).toHaveLength(1);
});

test("the error for a payload that does not fit leaves out its values", async () => {
  const e = await engine();
  const issues = [
    { path: [{ key: "ann@example.com" }, "card"], message: 'Expected number but received "4111111111111111"' },
  ];
  const input = { "~standard": { version: 1 as const, vendor: "quoting", validate: () => ({ issues }) } };
  await e.start(worker().on(task("pay", { input, retries: 0 }), () => {}));

  const misfit = await e.client.submit("pay", { "ann@example.com": { card: "4111111111111111" } }, { retries: 0 });
  await expect(misfit.result()).rejects.toThrow(/: \?\.card: Expected number but received another value$/);
  const text = await e.client.submit("pay", new TextEncoder().encode("x4111"), { retries: 0 });
  await expect(text.result()).rejects.toThrow(/not valid UTF-8 JSON; for other data, use the schema `bytes`$/);
});
