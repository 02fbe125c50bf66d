// The counts of submits and of the compact exchange, and a proxy that blocks their routes.
import type { IncomingMessage } from "node:http";
import { buffer } from "node:stream/consumers";
import { bytes, Client, task } from "leasehold";
import { expect, test } from "vitest";
import { engine, mock, proxy, signal, times, until, worker } from "./rig.js";

const partitions = (runs: { id: string }[]) =>
  runs.map(({ id }) => id.split("-")[0]).filter((own, at, all) => own !== all[at - 1]);

const count = async ({ client }: { client: Client }, state?: "waiting" | "active") =>
  (await client.call("search_executions", { limit: 1000, state })).items.length;

test("500 submits lie in 32 runs, and their repeat doubles none", async () => {
  const e = await engine();
  const seen = new Set<string>();
  // The first answer is lost. The second makes the client send some again, each alone.
  const losing: typeof fetch = async (url, init) => {
    const answer = await fetch(url, init);
    const body = init!.body as string;
    if (!(url as string).endsWith("/bulk")) return answer;
    if (seen.size < seen.add(body).size) return new Response("", { status: 502 });
    const lost = { Error: { status: 503, code: "outcome_unknown", error: "" } };
    return Response.json(((await answer.json()) as unknown[]).map((item, at) => (at % 100 ? item : lost)));
  };
  const client = new Client({ url: e.url, fetch: losing });
  const { length } = partitions(await times(500, (at) => client.submit("t", at)));
  expect([length > 1 && length <= 32, await count(e)]).toEqual([true, 500]);
  const ids = [...seen][0]!.match(/(?<="execution_id":"\{fp:\d+\}:)[^"]+/g)!;
  expect(ids).toEqual(ids.toSorted());
});

test("a user's key and a mailbox still choose the partition", async () => {
  const { client, url } = await engine();
  await times(16, () => client.submit("t"));
  const keyed = (by: Client) => times(20, async (at) => (await by.submit("t", 0, { idempotencyKey: `~lh${at}` })).id);
  expect(await keyed(client)).toEqual(await keyed(new Client({ url })));
  expect(partitions(await times(64, () => client.submit("t", 0, { orderedBy: "k" })))).toHaveLength(1);
});

test.each([200, 404])("submits need no usable partitions (%d)", async (status) => {
  const e = await engine();
  const url = await proxy(
    e.url,
    ({ method }, response) => method === "GET" && response.writeHead(status).end('{"partitions":[60000]}'),
  );
  const client = new Client({ url });
  await times(16, () => client.submit("t"));
  expect(await count(e)).toBe(16);
});

test("beside payload and result, a task costs at most 300 bytes down and 150 up", async () => {
  const e = await engine();
  const job = task("t", { input: bytes, output: bytes });
  const sent = { down: 0, up: 0 };
  const pass = async (incoming: IncomingMessage) => {
    const body = await buffer(incoming);
    const headers = { "content-type": incoming.headers["content-type"]! };
    const answer = await fetch(e.url + incoming.url!, {
      method: incoming.method,
      headers,
      ...(body.length > 0 && { body }),
    });
    const data = Buffer.from(await answer.arrayBuffer());
    // Renewals count the time that a slow machine takes.
    if (!body.includes('"renew"')) {
      sent.down = sent.down + data.length;
      sent.up = sent.up + body.length;
    }
    return { status: answer.status, data };
  };
  const url = await mock((incoming, response) => {
    pass(incoming).then(
      ({ status, data }) => response.writeHead(status).end(data),
      () => response.destroy(),
    );
  });
  const runs = await times(512, (at) => e.client.submit(job, new Uint8Array(1024).fill(at)));
  await worker({ url, slots: 64 })
    .on(job, (payload) => payload)
    .start();
  await until(async () => expect((await count(e, "waiting")) + (await count(e, "active"))).toBe(0));
  for (const at of [0, 0x1e, 200, 511]) expect(await runs[at]!.result()).toEqual(new Uint8Array(1024).fill(at));
  expect(sent.down / 512 - 1024).toBeLessThanOrEqual(300);
  expect(sent.up / 512 - 1024).toBeLessThanOrEqual(150);
  await e.stop();
});

test("a large worker has two polls open, and claims no more than its slots", async () => {
  const e = await engine();
  const credits: number[] = [];
  const both = signal();
  const full = signal();
  const end = signal();
  const url = await proxy(e.url, async (_, __, body) => {
    const asked = /"credits":(\d+)/.exec(body);
    if (asked && credits.push(Number(asked[1])) === 3) both.resolve();
    else if (asked && credits.length === 2) await both;
  });
  await times(160, () => e.client.submit("t"));
  let started = 0;
  const w = worker({ url, slots: 64, prefetch: 0 }).on("t", async () => {
    if (++started === 128) full.resolve();
    if (started > 64) await end;
  });
  await Promise.all([w.start(), full]);
  expect([credits.slice(0, 3), await count(e, "waiting")]).toEqual([[64, 32, 32], 32]);
  await Promise.all([w.stop(), Promise.resolve().then(end.resolve)]);
});

/** A worker behind a proxy that answers the exchange with `status`, for as long as `gate.isClosed`. */
async function blocked(status: number) {
  const e = await engine();
  const gate = { isClosed: true };
  const url = await proxy(
    e.url,
    ({ url }, response) => gate.isClosed && url === "/v1/exchange" && response.writeHead(status).end("<html>"),
  );
  const run = await new Client({ url }).submit("t", 7);
  return { gate, run, w: worker({ url }).on("t", (given) => given) };
}

test("one error page of a proxy loses no result", async () => {
  const e = await engine();
  const gate = { isClosed: false };
  const url = await proxy(e.url, ({ url }, response) => {
    if (!gate.isClosed || url !== "/v1/exchange") return false;
    gate.isClosed = false;
    return response.writeHead(400).end("<html>");
  });
  const run = await new Client({ url }).submit("t", 7);
  // With one slot, the next exchange after the handler has the result.
  const w = worker({ url, slots: 1 }).on("t", (given) => {
    gate.isClosed = true;
    return given;
  });
  await w.start();
  expect([await run.result(), gate.isClosed]).toEqual([7, false]);
});

test("a worker stops, and names the route, if a proxy forbids the exchange", async () => {
  const { w } = await blocked(403);
  await expect(w.run()).rejects.toThrow("returned HTTP 403 for POST /v1/exchange");
});

test.each([404, 503])("a worker names the route, and waits, while a proxy answers it with %d", async (status) => {
  const { gate, run, w } = await blocked(status);
  await w.start();
  await until(() => expect(w.lines.join()).toContain(`returned HTTP ${status} for POST /v1/exchange`));
  expect((await run.status()).public_state).toBe("waiting");

  gate.isClosed = false;
  expect(await run.result()).toBe(7);
});
