// Slow, unanswered and parallel calls of a store. sdks/python/tests/nightly_s3.py has a real server.
import { setImmediate } from "node:timers/promises";
import { Client, Codec, folderStore, type Store } from "leasehold";
import { expect, test } from "vitest";
import { type S3Calls, s3Store } from "../src/codec/stores.js";
import { hedged, inParallel } from "../src/codec/transfers.js";
import { engine, folder, signal, worker } from "./rig.js";

const LARGE = "x".repeat(40_000);

/** Returns a store that never responds. */
function silent(onCall: (signal?: AbortSignal) => unknown): Store {
  const hang = (signal?: AbortSignal) => new Promise<never>(() => void onCall(signal));
  return {
    put: (_name, _data, options) => hang(options?.signal),
    get: (_name, options) => hang(options?.signal),
    delete: () => hang(),
    list: () => ({ [Symbol.asyncIterator]: () => ({ next: () => hang() }) }),
  };
}

test.for(["succeeds", "fails", "hangs"])("a stalled transfer finishes if its second request %s", async (second) => {
  let seconds = 0;
  const sentAt: number[] = [];
  const signals: AbortSignal[] = [];
  const first = signal<Uint8Array>();
  const get: Store["get"] = (_, options) => {
    signals.push(options!.signal);
    if (sentAt.push(seconds) === 1) return first;
    if (second === "succeeds") return Promise.resolve(Uint8Array.of(2));
    return second === "fails" ? Promise.reject(new Error("busy")) : new Promise(() => {});
  };
  const skipTime = (ms: number, outcome: Promise<unknown>) => {
    seconds += ms / 1000;
    if (seconds === 400 && !signals[0]!.aborted) first.resolve(Uint8Array.of(1));
    return Promise.race([outcome.then(() => true), setImmediate(false)]);
  };

  const [winner] = await hedged({ ...silent(() => {}), get }, undefined, skipTime).get("a");
  expect([winner, sentAt]).toEqual(second === "succeeds" ? [2, [0, 60]] : [1, [0, 60, 300]]);
  expect(signals.every(({ aborted }) => aborted)).toBe(true);
});

test.for(["custom", "s3"])("a losing upload is aborted only if that cannot truncate its object: %s", async (kind) => {
  const signals: AbortSignal[] = [];
  const write = (abort?: AbortSignal) => (signals.push(abort!) === 1 ? new Promise<void>(() => {}) : Promise.resolve());
  const custom: Store = { ...silent(() => {}), put: (_name, _data, options) => write(options?.signal) };
  const putObject: S3Calls["putObject"] = (_, options) => write(options?.abortSignal);
  const store = kind === "s3" ? s3Store({ putObject } as S3Calls, "bucket") : custom;
  const skipTime = (_: number, outcome: Promise<unknown>) =>
    Promise.race([outcome.then(() => true), setImmediate(false)]);

  await hedged(store, undefined, skipTime).put("a", Uint8Array.of(1));
  await setImmediate();
  expect(signals[0]!.aborted).toBe(kind === "s3");
});

test("unanswered transfers do not time out their tasks", async () => {
  const files = folderStore(folder());
  const seen = new Set<string>();
  const loseFirst = async (name: string) => seen.has(name) || new Promise(() => seen.add(name));
  const store: Store = {
    ...files,
    async put(name, data) {
      if (data.length >= LARGE.length) await loseFirst(name);
      await files.put(name, data);
    },
    get: (name) => loseFirst(name).then(() => files.get(name)),
  };
  const { url } = await engine();
  const client = new Client({ url, codec: new Codec({ store: files }) });

  // The retry comes after a sixth of the lease, which is longer than the timeout.
  const w = worker({ url, codec: new Codec({ store }), lease: { seconds: 24 } })
    .on("download", (payload) => payload === LARGE)
    .on("upload", async (_, steps) => (await steps.run("a", () => LARGE)) && steps.run("b", () => true));
  await w.start();
  const options = { timeout: { seconds: 3 } };
  for (const run of [await client.submit("download", LARGE, options), await client.submit("upload", null, options)]) {
    expect(await run.result()).toBe(true);
  }
  await w.stop();
});

test.for(["download", "upload"])("a cancel frees the slot of an unanswered %s", async (transfer) => {
  const called = signal();
  const { url, client } = await engine({ codec: new Codec({ store: folderStore(folder()) }) });
  const codec = new Codec({ store: silent(() => called.resolve()) });
  const next = signal();
  const w = worker({ url, codec, slots: 1, lease: { seconds: 3 } })
    .on("large", () => LARGE)
    .on("small", () => next.resolve());
  const stuck = await client.submit("large", transfer === "download" ? LARGE : "");
  await Promise.all([w.start(), called]);
  await stuck.cancel();
  await Promise.all([client.submit("small"), next]);
  await w.stop();
});

test("sixteen objects move at once and keep their places", async () => {
  const files = folderStore(folder());
  const waiting: (() => void)[] = [];
  const together = () =>
    new Promise<void>((resolve) => {
      if (waiting.push(resolve) === 16) for (const release of waiting.splice(0)) release();
    });
  const store: Store = {
    ...files,
    put: (name, data) => together().then(() => files.put(name, data)),
    get: (name) => together().then(() => files.get(name)),
  };
  const codec = new Codec({ store: files });
  const e = await engine({ codec });
  const client = new Client({ url: e.url, codec: new Codec({ store }) });
  const values = Array.from({ length: 16 }, (_, at) => `${at}${LARGE}`);
  const w = worker({ codec }).on("echo", (given) => given);
  w.on("t", async (_, steps) => {
    for (const [at, value] of values.entries()) await steps.run(String(at), () => value);
  });
  await e.start(w);

  const run = await e.client.submit("t");
  await run.result();
  expect((await client.execution(run.id).steps()).map(({ value }) => value)).toEqual(values);

  const flow = client.flow("f");
  const members = values.map((value, at) => flow.add(String(at), "echo", value));
  const submitted = await flow.submit();
  expect(await Promise.all(members.map((member) => submitted.member(member).result()))).toEqual(values);
});

test.for([
  { largestBytes: 40_000, width: 16 },
  { largestBytes: 10 << 20, width: 3 },
  { largestBytes: 50 << 20, width: 1 },
])("$width values of $largestBytes bytes start at once, and none after a failure", async ({ largestBytes, width }) => {
  let started = 0;
  const fail = () => Promise.reject(new Error(`failure ${++started}`));
  await expect(inParallel([...Array(48).keys()], fail, largestBytes)).rejects.toThrow("failure 1");
  expect(started).toBe(width);
});
