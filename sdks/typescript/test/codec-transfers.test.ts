// The deadlines of a store's calls, and how many run at once. sdks/python/tests/nightly_s3.py has a real server.
import { Client, Codec, folderStore, type Store } from "leasehold";
import { expect, test } from "vitest";
import { listing } from "../src/codec/notes.js";
import { inParallel, withDeadlines } from "../src/codec/transfers.js";
import { engine, folder, signal, worker } from "./rig.js";

const LARGE = "x".repeat(40_000);

/** Returns a store that never responds. */
function silent(onCall: (signal?: AbortSignal) => unknown): Store {
  const hang = (signal?: AbortSignal) => new Promise<never>(() => void onCall(signal));
  return {
    put: (_name, _data, options) => hang(options?.signal),
    get: (_name, options) => hang(options?.signal),
    delete: (_name, options) => hang(options?.signal),
    list: () => ({ [Symbol.asyncIterator]: () => ({ next: () => hang() }) }),
  };
}

test("each unanswered call times out and is aborted, and its retry gets longer", async () => {
  const signals: AbortSignal[] = [];
  const skipTime = () => Promise.resolve(false);
  const hanging = silent((signal) => signal && signals.push(signal));
  const store = withDeadlines(hanging, undefined, skipTime);
  await expect(store.put("a", new Uint8Array(640 << 10))).rejects.toThrow("timed out after 70 s");
  await expect(store.get("b")).rejects.toThrow("timed out after 60 s");
  await expect(store.get("b")).rejects.toThrow("timed out after 120 s");
  await expect(store.delete("c")).rejects.toThrow("timed out after 60 s");
  await expect(listing(store)).rejects.toThrow("timed out after 3600 s");
  expect(signals.map(({ aborted }) => aborted)).toEqual([true, true, true, true]);
});

// The limit of this test is below the deadline of a call, which would free the slot too.
test.for(["download", "upload"])(
  "a cancel frees the slot of an unanswered %s",
  { timeout: 59_000 },
  async (transfer) => {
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
  },
);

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
