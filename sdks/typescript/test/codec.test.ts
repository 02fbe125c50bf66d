// The codec by itself. sdks/python/tests/test_codec_peers.py has the cases that all SDKs share.
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { S3 } from "@aws-sdk/client-s3";
import {
  bytes,
  Client,
  Codec,
  CodecError,
  type CodecOptions,
  encryption,
  folderStore,
  Permanent,
  type s3Store,
  sqlite,
  task,
  Unreachable,
  Wait,
} from "leasehold";
import Database from "libsql";
import { expect, expectTypeOf, test } from "vitest";
import { encodeRequest } from "../src/codec/calls.js";
import { canonical } from "../src/codec/canonical.js";
import { Codec as SourceCodec } from "../src/codec/envelope.js";
import { type Places, REQUESTS } from "../src/codec/places.js";
import { engine, folder, root, signal, until, worker } from "./rig.js";

interface Vectors {
  keys: Record<string, string>;
  cases: { key: string | null; salt: string; value: string; times: number; stored: string }[];
  repeat: { salt: string; digest: string; spellings: string[] };
  canonical: { json: string; canonical: string }[];
  digests: { value: string; keyed: string; unkeyed: string }[];
  stored_payload: { value: string; times: number; stored: string };
  no_envelopes: string[];
  members_without_values: string[];
}

interface Schema {
  $ref?: string;
  oneOf?: Schema[];
  allOf?: Schema[];
  items?: Schema;
  properties?: Record<string, Schema>;
}

interface Api {
  components: { schemas: Record<string, Schema> };
  paths: Record<
    string,
    Record<string, { operationId: string; requestBody?: { content: Record<string, { schema: Schema }> } }>
  >;
}

const load = <T>(path: string) => JSON.parse(readFileSync(join(root, "../..", path), "utf8")) as T;
const vectors = load<Vectors>("tests/sdks/vectors/envelopes.json");
const { keys, cases, repeat, no_envelopes, members_without_values } = vectors;
const layers = [encryption({ keys, current: "new" })];
const codec = new Codec({ layers });

test.each(cases)("envelope %# has the same bytes in all SDKs, and no byte may change", async (one) => {
  const path = folder();
  const value = one.value.repeat(one.times);
  const stored = Buffer.from(one.stored);
  const writer = new Codec({
    layers: one.key ? [encryption({ keys, current: one.key })] : [],
    store: folderStore(path),
  });
  const reader = new Codec({ layers, store: folderStore(path) });
  expect(Buffer.from(await writer.encode(Buffer.from(value), one.salt)).toString()).toBe(one.stored);
  expect(Buffer.from(await reader.decode(stored)).toString()).toBe(value);
  for (let at = 15; one.key && at < stored.length; at++) {
    await expect(reader.decode(stored.with(at, stored[at]! ^ 1))).rejects.toThrow(CodecError);
  }
  for (const name of readdirSync(path)) {
    writeFileSync(join(path, name), "1");
    await expect(reader.decode(stored)).rejects.toThrow("was changed");
  }
});

async function asPayload(options: CodecOptions, text: string): Promise<string> {
  const body = JSON.stringify({ idempotency_key: "k", input_payload: Buffer.from(text).toString("base64") });
  const create = await encodeRequest(new SourceCodec(options), undefined, "create_execution", body);
  return Buffer.from(create.input_payload as string, "base64").toString();
}

const digestsOf = async (text: string) =>
  (JSON.parse(await asPayload({ layers }, text)) as { digests: string[] }).digests;

test.each(vectors.canonical)("JSON %# has one canonical spelling in all SDKs", (one) => {
  expect(Buffer.from(canonical(Buffer.from(one.json))).toString()).toBe(one.canonical);
});

test("digests are those of the canonical spelling, and then those that 0.3.0 wrote", async () => {
  for (const text of repeat.spellings) expect((await digestsOf(text))[0]).toBe(repeat.digest);
  for (const { value, keyed } of vectors.digests) expect((await digestsOf(value))[0]).toBe(keyed);
  const of = async (text: string) => layers[0]!.digests!(Buffer.from(text), Buffer.from("k"));
  expect(await digestsOf('{"b":20,"a":1}')).toEqual(await of('{"a":1,"b":20}'));
  expect(await digestsOf("20.0")).toEqual([...(await of("20")), ...(await of("20.0"))]);
});

test("only a codec without layers writes a digest without a key", async () => {
  const store = folderStore(folder());
  const { value, times, stored } = vectors.stored_payload;
  expect(await asPayload({ store }, value.repeat(times))).toBe(stored);
  for (const one of vectors.digests.filter(({ value }) => value !== "no JSON")) {
    expect(await asPayload({ store }, one.value.padEnd(40_000))).toContain(one.unkeyed);
  }
  const own = { name: "own", encode: (data: Uint8Array) => ({ data: data.join() }), decode: () => new Uint8Array() };
  for (const layer of [...layers, own]) {
    expect(await asPayload({ store, layers: [layer] }, value.repeat(times))).not.toContain("sha256:");
  }
});

const text = "x".repeat(40_000);
const spellings = { same: { cents: 20, text }, reordered: { text, cents: 20 }, other: { cents: 21, text } };

function kindsOfCodec() {
  const store = folderStore(folder());
  return { none: new Codec(), store: new Codec({ store }), both: new Codec({ layers, store }) };
}

test.each([
  ["none", "none", "reordered", 1],
  ["both", "both", "reordered", 1],
  ["none", "both", "same", 1],
  ["none", "store", "same", 1],
  ["store", "store", "reordered", 1],
  ["store", "both", "same", 1],
  ["store", "store", "other", 2],
] as const)("from %s to %s, a replay with a %s large payload has %i charges", async (before, after, change, count) => {
  const codecs = kindsOfCodec();
  const e = await engine();
  const charges = new Set<string>();
  const codec = new Codec({ layers: codecs[before].layers, store: codecs[before].store });
  let payload = spellings.same;
  const w = worker({ codec })
    .on("t", (_, steps) => steps.call("pay", "pay", payload))
    .on("pay", async (_, steps) => {
      await steps.run("charge", (step) => void charges.add(step.idempotencyKey()));
      throw new Permanent("no stock");
    });
  await e.start(w);
  const run = await e.client.submit("t");
  expect(await run.wait()).toBe("failed");
  Object.assign(codec, codecs[after]);
  payload = spellings[change];
  await run.replay();
  expect([await run.wait(), charges.size]).toEqual(["failed", count]);
  const isWarned = before !== after && after === "both";
  await until(() => expect(w.lines.join().includes("predates encryption")).toBe(isWarned));
});

test.each([
  ["none", "none"],
  ["both", "both"],
  ["store", "store"],
  ["none", "store"],
  ["none", "both"],
] as const)("from %s to %s, a repeat in another spelling is the same submit", async (before, after) => {
  const codecs = kindsOfCodec();
  const { url } = await engine();
  const terms = { idempotencyKey: "k", refuseDifferent: true };
  const float = Buffer.from(`{"text": "${text}", "cents": 20.0}`);
  await new Client({ url, codec: codecs[before] }).submit(task("t", { input: bytes }), float, terms);
  const client = new Client({ url, codec: codecs[after] });
  expect((await client.submit("t", spellings.same, terms)).differs).toEqual([]);
  await expect(client.submit("t", spellings.other, terms)).rejects.toThrow("a different payload");
});

test.each(no_envelopes)("%s is no envelope, and stays as it is", async (text) => {
  const data = Buffer.from(text);
  const none = new Codec();
  expect(await Promise.all([none.encode(data), none.decode(data), codec.decode(data)])).toEqual([data, data, data]);
});

test("the table has each value of each request", () => {
  const { components, paths } = load<Api>("docs/openapi.json");
  const missing = new Set<string>();
  const pattern = /^((input_|result_)?payload|(payload|result)_json|result|value(_base64)?|state|failure_reason)$/;
  const visit = (given: Schema = {}, places: Places = {}, path: string[]) => {
    const schema = given.$ref ? components.schemas[given.$ref.split("/").pop()!]! : given;
    for (const part of [schema.oneOf, schema.allOf, schema.items].flat()) if (part) visit(part, places, path);
    for (const [name, part] of Object.entries(schema.properties ?? {}).filter(([name]) => !path.includes(name))) {
      if (!pattern.test(name)) visit(part, places[name] as Places, [...path, name]);
      else if (!Array.isArray(places[name])) missing.add([...path, name].join("."));
    }
  };
  for (const { operationId, requestBody } of Object.values(paths).flatMap((route) => Object.values(route))) {
    visit(requestBody?.content["application/json"]?.schema, REQUESTS[operationId], [operationId]);
  }
  expect([...missing].sort()).toEqual(members_without_values);
});

test("mistakes are named", async () => {
  expect(() => encryption({ keys: { a: undefined }, current: "a" })).toThrow("64 hex digits");
  expect(() => encryption({ keys, current: "a" })).toThrow("old, new");
  expect(() => new Client({ codec: layers[0] as never })).toThrow("new Codec");
  expect(() => new Codec(layers[0] as never)).toThrow("A codec");
  await expect(codec.decode(Buffer.from('{"$leasehold":{"codec":"stored","name":"a/b"}}'))).rejects.toThrow("damaged");
  expectTypeOf<S3>().toExtend<Parameters<typeof s3Store>[0]>();
});

test("without a codec a value may look like an envelope", async () => {
  const e = await engine();
  const value = { $leasehold: { codec: "stored", name: "a" } };
  await e.start(
    worker({ cacheBytes: 0 }).on("t", async (given, steps) => {
      const kept = await steps.run("a", () => given);
      return steps.sleep("b", { seconds: 1 }).then(() => kept);
    }),
  );
  expect(await (await e.client.submit("t", value)).result()).toEqual(value);
});

test("a parked execution waits longer each time", async () => {
  const e = await engine({ codec });
  await e.start(worker().on("t", (given, _steps) => given));
  const run = await e.client.submit("t", "a");
  await e.advance({ seconds: 10 });
  const parks = (await run.steps()).filter(({ kind }) => kind === "error");
  expect(parks.slice(0, 3).map(({ at, wake_at }) => wake_at! - at)).toEqual([1000, 2000, 4000]);
});

test.each(["message", "signal"])("an unreadable %s during a run repeats no step and uses no try", async (arrives) => {
  const e = await engine({ codec });
  const sent: unknown[] = [];
  const wait = Wait.callback({ notify: async ([to]) => sent.push(await e.client.signal(to!, "done", 7)) });
  await e.start(
    worker().on("t", async (_, steps, ctx) => {
      if (arrives === "signal") return steps.wait("wait", wait);
      return steps.run("send", async () => sent.push(await e.client.execution(ctx.id).send("topic", 7)));
    }),
  );
  const run = await e.client.submit("t");
  await e.advance({ seconds: 15 });
  const categories = new Set((await run.steps()).flatMap(({ category }) => category ?? []));
  expect([...categories, sent.length]).toEqual(["step_misused", 1]);
});

test("equal frames differ, and fit into their appends", async () => {
  const e = await engine({ codec });
  const w = worker({ codec });
  const data = Buffer.alloc(40_000, 255);
  await e.start(w.on("t", async (_, _steps, ctx) => void (await Promise.all([1, 2, 3].map(() => ctx.emit(data))))));
  const run = await e.client.submit("t");
  await run.result();
  expect((await run.follow().next()).value).toMatchObject({ text: "", payload: data.toString("base64") });
  const stored = await (await fetch(`${e.url}/v1/executions/${run.id}/attempts/0/stream`)).text();
  expect(new Set(stored.match(/[\w+/]{1000,}/g)).size).toBe(3);
});

test("a transaction, and a flow with bytes that is repeated after a rotation", async () => {
  const path = join(folder(), "db");
  const raw = task("raw", { input: bytes, output: bytes });
  const e = await engine({ codec, db: path });
  const db = new Database(path, { timeout: 60_000 });
  await e.start(
    worker({ codec })
      .on(raw, (data) => data)
      .on("echo", (given) => given),
  );
  db.exec("BEGIN IMMEDIATE");
  const run = await e.client.submit("echo", "secret", { within: sqlite(db) });
  expect(db.prepare("SELECT instr(create_bytes, CAST('secret' AS blob)) AS at FROM inbox").all()).toEqual([{ at: 0 }]);
  db.exec("COMMIT");
  db.close();
  expect(await run.result()).toBe("secret");
  const flow = e.client.flow("f");
  const data = Uint8Array.of(255);
  const id = crypto.randomUUID();
  const old = new Client({ url: e.url, codec: new Codec({ layers: [encryption({ keys, current: "old" })] }) }).flow(
    "f",
  );
  old.add("last", "echo", data, { after: old.add("first", raw, data), results: true });
  const last = flow.add("last", "echo", data, { after: flow.add("first", raw, data), results: true });
  await old.submit({ id });
  const expected = { payload: null, payload_base64: "/w==", results: {}, results_base64: { first: "/w==" } };
  expect(await (await flow.submit({ id })).member(last).result()).toEqual(expected);
});

test("an absent store refuses a submit", async () => {
  const { client } = await engine({ codec: new Codec({ store: folderStore(join(folder(), "absent")) }) });
  await expect(client.submit("t", text)).rejects.toThrow(Unreachable);
});

test("a task does not start that was cancelled while its payload was read", async () => {
  const files = folderStore(folder());
  const reading = signal();
  const gate = signal();
  const started: unknown[] = [];
  const get = (name: string) => (reading.resolve(), gate.then(() => files.get(name)));
  const slow = new Codec({ store: { ...files, get } });
  const { url, client } = await engine({ codec: slow });
  const w = worker({ url, codec: slow, lease: { seconds: 1 } }).on("t", (given) => started.push(given));
  // It learns of its own cancel from a renewal that comes after that of the first task.
  w.on("witness", async (_, _steps, ctx) => {
    ctx.signal.addEventListener("abort", () => gate.resolve());
    await Promise.all([client.execution(ctx.id).cancel(), gate]);
  });
  const run = await client.submit("t", "a".repeat(40_000));
  await Promise.all([w.start(), reading]);
  await run.cancel();
  await Promise.all([client.submit("witness"), gate]);
  await w.stop();
  expect(started).toHaveLength(0);
});
