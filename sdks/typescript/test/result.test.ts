// The requests of `result()`, also with a key that may not read results, and behind a proxy.
import type { ServerResponse } from "node:http";
import { bytes, Client, Permanent, ResultErased, StillRunning, task } from "leasehold";
import { expect, test } from "vitest";
import { clock, engine, proxy, signal, worker } from "./rig.js";

/** A client whose requests are listed by their last segment. `waits` may answer those for a result with a wait. */
async function spied(url: string, waits?: (response: ServerResponse) => unknown) {
  const asked: string[] = [];
  const via = await proxy(url, ({ url }, response) => {
    const route = url!.replace(/.*\//, "").replace(/=.*/, "");
    asked.push(route);
    return route === "result?wait_ms" && waits?.(response);
  });
  return { client: new Client({ url: via }), asked };
}

async function echoing() {
  const e = await engine();
  const echo = (payload: unknown) => {
    if (payload === "bad") throw new Permanent("no", { category: "mine" });
    return payload;
  };
  await e.start(
    worker()
      .on("echo", echo)
      .on(raw, (payload) => payload),
  );
  return e;
}

const raw = task("raw", { input: bytes, output: bytes });

const refusal = (status: number, body: object) => (response: ServerResponse) =>
  response.writeHead(status).end(JSON.stringify(body));

test("a result takes one request, also an empty one", async () => {
  const e = await echoing();
  const { client, asked } = await spied(e.url);
  for (const value of [{ a: 1 }, null, undefined]) {
    expect(await client.execution((await e.client.submit("echo", value)).id).result()).toEqual(value);
  }
  for (const value of [new Uint8Array([255, 0]), new Uint8Array()]) {
    expect(await client.execution((await e.client.submit(raw, value)).id, raw).result()).toEqual(value);
  }
  expect(asked).toEqual(Array(5).fill("result?wait_ms"));
});

test("that request waits for the end, also by fetch", async () => {
  const e = await engine();
  const sent: unknown[] = [];
  const waiting = signal();
  const spy: typeof fetch = (url, init) => (sent.push(url), waiting.resolve(), fetch(url, init));
  const result = new Client({ url: e.url, fetch: spy }).execution((await e.client.submit("t")).id).result();
  await waiting;
  await e.start(worker().on("t", () => 7));
  expect([await result, sent]).toEqual([7, [expect.stringMatching(/result\?wait_ms=25000$/)]]);
});

test("a failure, a timeout and an unknown execution keep their errors", async () => {
  const e = await echoing();
  const client = new Client({ url: e.url });
  const failed = client.execution((await client.submit("echo", "bad")).id);
  await expect(failed.result()).rejects.toMatchObject({ name: "ExecutionFailed", category: "mine", reason: "no" });
  const open = await client.submit("echo", 0, { lane: "unserved" });
  const late = await open.result({ timeout: { milliseconds: 1 } }).catch((error: unknown) => error);
  expect([late instanceof StillRunning, (late as StillRunning).execution]).toEqual([true, open]);
  const unknown = client.execution(`fp0-${crypto.randomUUID()}`);
  await expect(unknown.result()).rejects.toMatchObject({ code: "execution_not_found" });
});

test("a key without the scope for results still learns of a failure", async () => {
  const e = await echoing();
  const { client, asked } = await spied(e.url, refusal(403, { code: "scope_missing", error: "payloads" }));
  const run = client.execution((await e.client.submit("echo", "bad")).id);
  await expect(run.result()).rejects.toMatchObject({ name: "ExecutionFailed", category: "mine" });
  expect(asked.slice(0, 2)).toEqual(["result?wait_ms", "wait?timeout_ms"]);
});

test("a result arrives although a proxy removes the header", async () => {
  const e = await echoing();
  const { client, asked } = await spied(e.url, (response) => response.end("1"));
  expect(await client.execution((await e.client.submit("echo", 1)).id).result()).toBe(1);
  expect(asked).toEqual(["result?wait_ms", "wait?timeout_ms", "result"]);
});

test("an empty result arrives although a proxy removes the header", async () => {
  const e = await echoing();
  clock();
  const { client, asked } = await spied(e.url, (response) => response.writeHead(204).end());
  expect(await client.execution((await e.client.submit("echo")).id).result()).toBeUndefined();
  expect(asked.slice(0, 3)).toEqual(["result?wait_ms", "wait?timeout_ms", "result"]);
});

test.each([
  ["the current server", undefined],
  ["a proxy that removes headers", (response: ServerResponse) => response.writeHead(204).end()],
])("an erased result is an error with %s, and an empty one is not", async (_, answer) => {
  const e = await echoing();
  const { client } = await spied(e.url, answer);
  const run = client.execution((await e.client.submit("echo")).id);
  await run.wait();
  expect(await run.result()).toBeUndefined();

  await e.client.call("erase_executions", { execution_ids: [run.id] });
  await expect(run.result()).rejects.toThrow(ResultErased);
  expect(await run.wait()).toBe("completed");
});
