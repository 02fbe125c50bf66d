// The order of a client's sends, ordered keys, fair lanes, and watching from a page.
import type { ServerResponse } from "node:http";
import { join } from "node:path";
import { actor, Client, Permanent, sqlite, type StillRunning } from "leasehold";
import { watchActor } from "leasehold/browser";
import Database from "libsql";
import { expect, test } from "vitest";
import { engine, folder, mock, proxy, serve, signal, until, worker } from "./rig.js";

const numbers = (length: number) => Array.from({ length }, (_, at) => at);

test.each(["actor", "orderedBy"])("a send to an %s that is given up fails those behind it", async (way) => {
  let requests = 0;
  const full = '{"code":"resource_exhausted","error":"full","facts":{"subject":"store"}}';
  const client = new Client({ url: await mock((_, response) => (requests++, response.writeHead(429).end(full))) });
  const send = (n: number) =>
    way === "actor" ? client.actor("log", "a").tell("add", n) : client.submit("t", n, { orderedBy: "a" });
  await Promise.all(numbers(300).map((n) => expect(send(n)).rejects.toThrow("full")));
  expect(requests).toBe(1);
  await expect(send(0)).rejects.toThrow("full");
  expect(requests).toBe(2);
});

test("sends gather, keep their order, and outlast a lost answer and a malformed neighbour", async () => {
  const e = await engine();
  const sizes: number[] = [];
  const url = await proxy(e.url, async ({ url }, response, body) => {
    if (sizes.push((JSON.parse(body) as { items: [] }).items.length) > 1) return false;
    await fetch(e.url + url!, { method: "POST", body, headers: { "content-type": "application/json" } });
    return response.destroy();
  });
  const log = new Client({ url }).actor("log", "a");
  const ids = await Promise.all(
    numbers(130).map((n) => log.tell("add", n, { priority: n === 128 ? 0.5 : n }).catch(() => "")),
  );
  const { count, messages } = await e.client.call("describe_mailbox", { name: "log", key: "a" });
  expect([sizes, count, ids[128]]).toEqual([[128, 128, 2, 1, 1], 129, ""]);
  expect(messages.slice(0, 10).map((id) => id.slice(-36))).toEqual(ids.slice(0, 10).map((id) => id.slice(-36)));
});

test("a timeout has the handle and the cause", async () => {
  const e = await engine();
  const client = new Client({ url: e.url });
  const timeout = { seconds: 0 };
  await e.start(
    worker().on("t", (_, steps) =>
      steps
        .tell(
          "a",
          actor("log").at("a"),
        )("add")
        .then(() => steps.receive("b", "c")),
    ),
  );
  const parked = await client.submit("t");
  await e.advance();
  expect((await parked.explain()).waiting).toBe("waiting for a message");
  const log = client.actor("log", "a");
  const late = (await log
    .ask("add", 1, { timeout, idempotencyKey: "k" })
    .catch((error: unknown) => error)) as StillRunning;
  expect(late.message).toContain("mailbox");
  expect(await log.submit("add", 1, { idempotencyKey: "k" })).toMatchObject({
    id: late.execution!.id,
    duplicate: true,
  });
});

test("only a message loses the mark of a rejection", async () => {
  const e = await engine();
  const category = "rejected:fraud";
  await e.start(
    worker().on("t", (_, steps) => steps.run("a", () => Promise.reject<void>(new Permanent("", { category })))),
  );
  for (const orderedBy of [undefined, "a"]) {
    await expect((await e.client.submit("t", 0, { orderedBy })).result()).rejects.toMatchObject({ category });
  }
});

test("a transaction and a parent submit into the same mailbox", async () => {
  const path = join(folder(), "db");
  const place = { mailbox: "notes", orderedBy: "ü" };
  const seen: unknown[] = [];
  const e = await engine({ db: path });
  const db = new Database(path);
  db.exec("PRAGMA busy_timeout = 60000; BEGIN");
  await Promise.all(numbers(3).map((n) => e.client.submit("note", n, { ...place, within: sqlite(db) })));
  db.exec("COMMIT");
  db.close();
  const w = worker()
    .on("note", (n) => seen.push(n))
    .on("other", () => 0);
  w.on("parent", async (_, steps) => {
    await steps.call("ordered", "note", 3, place);
    const children = await Promise.all(numbers(12).map((n) => steps.spawn(["far", n], "other", n, { spread: true })));
    return new Set(children.map(({ id }) => id.slice(0, -36))).size;
  });
  await e.start(w);
  await until(() => e.advance().then(() => expect(seen).toHaveLength(3)));
  expect(await (await e.client.submit("parent")).result()).toBeGreaterThan(1);
  expect(seen).toEqual([0, 1, 2, 3]);
});

test("a fair lane cuts the prefetch to the slots", async () => {
  const e = await engine();
  const gate = signal();
  const w = worker({ slots: 2, prefetch: 50 }).on("t", () => gate);
  const runs = await Promise.all(numbers(10).map((n) => e.client.submit("t", n, { fairKey: "acme" })));
  await e.advance();
  await e.start(w);
  await until(() => expect(w.lines).toHaveLength(1));
  await until(async () =>
    expect((await e.client.call("search_executions", { state: "active" })).items).toHaveLength(4),
  );
  gate.resolve();
  for (const run of runs) await run.result();
  expect(w.lines).toEqual([expect.stringContaining("prefetches at most 2 tasks")]);
});

test("a page sees only its fields, and outlasts a broken connection and its token", async () => {
  const token = "0123456789abcdef0123";
  const server = await serve('kind = "memory"', `token = "${token}"`);
  const client = new Client({ url: server, token, namespace: "shop" });
  const streams: ServerResponse[] = [];
  const url = await proxy(
    server,
    (_, response) =>
      streams.push(response) === 2 && response.writeHead(401).end('{"code":"unauthorized","error":"expired"}'),
  );
  const place = { name: "room", key: "a/b &ü", namespace: "shop" };
  const put = (turn: number, if_version?: string | null) =>
    client.call("put_actor", { ...place, state: { turn, secret: 7 }, if_version: if_version ?? null });
  const { version } = await put(1);
  let tokens = 0;
  const issue = () => (tokens++, client.actor("room", place.key).readToken({ fields: ["turn"] }));
  const states = watchActor({ url, token: issue });
  expect((await states.next()).value).toEqual({ state: { turn: 1 }, schema: 1, version });
  const next = states.next();
  streams[0]!.destroy();
  await until(() => expect(streams[2]?.headersSent).toBe(true));
  await put(2, version);
  expect([(await next).value, tokens]).toMatchObject([{ state: { turn: 2 } }, 2]);
  const issued = await issue();
  for (const target of [{ url, ...place }, { url: url + issued.path }]) {
    expect((await watchActor({ ...target, token: issued.token }).next()).value).toMatchObject({ state: { turn: 2 } });
  }
  await expect(watchActor({ url, ...place, key: "other", token: issued }).next()).rejects.toMatchObject({
    name: "Refused",
  });
});
