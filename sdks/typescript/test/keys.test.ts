// Submits that share a key.
import { Client } from "leasehold";
import { expect, test } from "vitest";
import { engine, proxy, recorder, signal, worker } from "./rig.js";

test("a duplicate that differs is named on its handle, and logged or refused", async () => {
  const e = await engine();
  const { lines, logger } = recorder();
  const key = { idempotencyKey: "A-1" };
  const client = new Client({ url: e.url, logger });
  const strict = { ...key, refuseDifferent: true };
  const { id } = await client.submit("order", 1, key);
  expect(await client.submit("order", 1, strict)).toMatchObject({ id, duplicate: true, differs: [] });
  await expect(client.submit("refund", 1, key)).rejects.toMatchObject({ code: "idempotency_conflict" });
  const merged = await Promise.allSettled(["order", "refund", "order"].map((kind) => client.submit(kind, 1, key)));
  expect(merged.map(({ status }) => status)).toEqual(["fulfilled", "rejected", "fulfilled"]);
  await expect(client.submit("order", 2, strict)).rejects.toMatchObject({ code: "idempotency_conflict" });
  const many = await Promise.all([1, 2].map((n) => client.submit("mail", n, { idempotencyKey: "k" })));
  expect(many.map((run) => run.differs)).toEqual([[], ["payload"]]);
  expect(lines.splice(0)).toEqual([expect.stringMatching("payload")]);

  for (const n of [1, 2]) await client.submit("cart", n, { singleton: "ann" });
  await (await client.submit("brief", 1, { idempotencyKey: "b", retention: { seconds: 1 } })).cancel();
  await e.advance({ minutes: 1 });
  await client.call("trim_retention", {});
  expect([(await client.submit("brief", 2, { idempotencyKey: "b" })).differs, lines]).toEqual([["unknown"], []]);
});

test.for([
  { slow: "/v1/time", options: { debounce: { key: "doc", wait: { minutes: 10 } } } },
  { slow: "/v1/executions", options: { replacing: "doc" } },
])("the last submit of a key wins, although the first is slow at $slow", async ({ slow, options }) => {
  const e = await engine();
  const held = signal();
  const release = signal();
  const seen: unknown[] = [];
  let isFirst = true;
  let creates = 0;
  const url = await proxy(e.url, async ({ url, method }) => {
    if (method === "POST") creates++;
    if (url !== slow || !isFirst) return;
    isFirst = false;
    held.resolve();
    await release;
  });
  const client = new Client({ url });
  const submits = [client.submit("save", 1, options)];
  await held;
  for (let n = 2; n <= 20; n++) submits.push(client.submit("save", n, options));
  // Other keys do not wait.
  for (const singleton of ["a", "b"]) await client.submit("other", 0, { singleton, delay: { days: 1 } });
  release.resolve();
  await Promise.all(submits);
  await e.start(worker().on("save", (n) => seen.push(n)));
  await e.advance({ minutes: 11 });
  expect(seen).toEqual([20]);
  if (options.replacing) expect(creates).toBe(4);
});

test("submits of a key keep their order over several requests, and past a malformed one", async () => {
  const e = await engine();
  const seen: unknown[] = [];
  let open = 0;
  let openMax = 0;
  const counting: typeof fetch = (input, init) => {
    openMax = Math.max(openMax, ++open);
    return fetch(input, init).finally(() => open--);
  };
  const client = new Client({ url: e.url, fetch: counting });
  const submit = (n: number, size: number, priority = 0) =>
    client.submit("save", [n, "x".repeat(size)], { replacing: "doc", priority });
  const submits = [submit(1, 900_000), submit(2, 300_000), submit(3, 0, "high" as never), submit(4, 0)];
  expect((await Promise.allSettled(submits)).filter(({ status }) => status === "rejected")).toHaveLength(1);
  await e.start(worker().on("save", (payload) => seen.push((payload as unknown[])[0])));
  await e.advance();
  expect([seen, openMax]).toEqual([[4], 1]);
});

test("keepKey needs its key", async () => {
  await expect(
    new Client({ url: (await engine()).url }).submit("a", 1, { singleton: "k", keepKey: true }),
  ).rejects.toThrow("needs an idempotencyKey");
});

test("a debounce runs with the options of its last submit", async () => {
  const { client } = await engine();
  const debounce = { key: "doc", wait: { minutes: 1 } };
  const submit = (lane: string) => client.submit("t", 1, { debounce, lane, tags: { "shop.customer": lane } });
  const first = await submit("us");
  const last = await submit("eu");
  expect([(await first.status()).public_state, (await last.status()).lane_id]).toEqual(["cancelled", "eu"]);
});
