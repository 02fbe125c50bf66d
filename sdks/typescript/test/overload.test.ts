// A client retries a 429, and sends a burst of submits through a bounded window.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { setImmediate } from "node:timers/promises";
import { Client } from "leasehold";
import { follow } from "leasehold/browser";
import { expect, test } from "vitest";
import { Connection } from "../src/api/connection.js";
import { isOverload } from "../src/api/overload.js";
import { advisedMs } from "../src/core/errors.js";
import { clock, mock, root, signal, times } from "./rig.js";

interface Vector {
  name: string;
  headers: Record<string, string>;
  body: unknown;
  advice_ms: number;
  is_retried: boolean;
}

const VECTORS = JSON.parse(readFileSync(join(root, "../../tests/sdks/vectors/overload.json"), "utf8")) as Vector[];
const BUSY = { status: 429, code: "resource_exhausted", error: "busy", retry_after_ms: 60 };

const created = (n: number) => ({ Created: { id: String(n) } });
const range = (length: number) => Array.from({ length }, (_, at) => at);
const limited = (headers = {}) => new Response("slow down", { status: 429, headers });

/** A client whose server is `respond`, which gets the payloads of each request. */
function clientOf(respond: (payloads: number[]) => Response | Promise<Response>) {
  const fake: typeof fetch = async (url, init) => {
    if ((url as string).endsWith("/placement")) return Response.json({});
    type Body = { payload: number; executions?: Body[]; items?: Body[] };
    const body = JSON.parse((init!.body as string | undefined) ?? "{}") as Body;
    return respond((body.executions ?? body.items ?? [body]).map(({ payload }) => payload));
  };
  return new Client({ fetch: fake });
}

test.each(VECTORS)("the shared vector: $name", async ({ headers, body, advice_ms, is_retried }) => {
  const time = clock();
  let requests = 0;
  const refuse = () => {
    requests++;
    time.pass(10_000);
    return Promise.resolve(Response.json(body, { status: 429, headers }));
  };
  // A worker's connection never waits for a 429, because its leases would expire meanwhile.
  const error = await new Connection({ fetch: refuse }).now().catch((error: unknown) => error);
  expect([isOverload(error), advisedMs(error), requests]).toEqual([is_retried, advice_ms, 1]);
});

test("a write that is not repeatable is retried after a proxy's 429s", async () => {
  const replies = [limited(), limited({ "retry-after": "1" }), Response.json({})];
  const begun = performance.now();
  await clientOf(() => replies.shift()!).call("replay_execution", { execution_id: "e" });
  expect(performance.now() - begun).toBeGreaterThan(990);
});

test("retries end after 30 seconds", async () => {
  const time = clock();
  let requests = 0;
  const client = clientOf(() => (requests++, time.pass(10_000), limited()));
  await expect(client.submit("t")).rejects.toMatchObject({ code: "resource_exhausted", status: 429 });
  expect(requests).toBe(4);
});

test("a long Retry-After does not pass the caller's deadline", async () => {
  const client = clientOf(() => limited({ "retry-after": "3600" }));
  const refusal = { status: 429, retryAfterMs: 3_600_000 };
  await expect(client.submit("t")).rejects.toMatchObject(refusal);
  await expect(client.execution("e").result({ timeout: { seconds: 0.05 } })).rejects.toMatchObject(refusal);
});

test.each(["Node", "a browser"])("a feed in %s waits as advised", async (place) => {
  const seen: number[] = [];
  const url = await mock((_, response) => {
    if (seen.push(performance.now()) === 1) response.writeHead(429, { "retry-after": "1" }).end("slow down");
    else response.end('data: {"type":"ended"}\n\n');
  });
  const feed = place === "Node" ? new Client({ url }).execution("e").follow() : follow({ url, id: "e", token: "t" });
  const types = [];
  for await (const item of feed) types.push(item.type);
  expect(types).toEqual(["ended"]);
  expect(seen[1]! - seen[0]!).toBeGreaterThan(990);
});

test.each(["orderedBy", "replacing", "idempotencyKey", "actor"])(
  "refused items of one %s are resent together and in order",
  async (option) => {
    const time = clock();
    const stored: number[] = [];
    const client = clientOf((payloads) => {
      time.pass(20_000);
      stored.push(...payloads.slice(0, 50));
      return option === "actor"
        ? Response.json({ items: payloads.map((_, at) => (at < 50 ? { execution_id: "e" } : { error: BUSY })) })
        : Response.json(payloads.map((n, at) => (at < 50 ? created(n) : { Error: BUSY })));
    });
    await times<unknown>(300, (n) =>
      option === "actor" ? client.actor("log", "k").tell("add", n) : client.submit("t", n, { [option]: "k" }),
    );
    expect(stored).toEqual(range(300));
  },
);

test("a burst keeps four requests open, and each key keeps its order in the backlog", async () => {
  const stored: number[] = [];
  let open = 0;
  let most = 0;
  const client = clientOf(async (payloads) => {
    most = Math.max(most, (open += payloads.length));
    await setImmediate();
    open -= payloads.length;
    stored.push(...payloads);
    return Response.json(payloads.length > 1 ? payloads.map(created) : created(payloads[0]!));
  });
  const isShared = (n: number) => n % 100 === 0;
  await times(4000, (n) => client.submit("t", n, { orderedBy: isShared(n) ? "shared" : String(n) }));
  expect([most, stored.length, stored.filter(isShared)]).toEqual([1024, 4000, range(4000).filter(isShared)]);
});

test("submits that arrive one by one gather behind eight requests", async () => {
  const gate = signal();
  const sizes: number[] = [];
  const client = clientOf(async (payloads) => {
    sizes.push(payloads.length);
    await gate;
    return Response.json(payloads.length > 1 ? payloads.map(created) : created(payloads[0]!));
  });
  const submits = [];
  for (const n of range(50)) {
    submits.push(client.submit("t", n));
    await setImmediate();
    await setImmediate();
  }
  gate.resolve();
  await Promise.all(submits);
  expect(sizes).toEqual([...Array<number>(8).fill(1), 42]);
});

test("an outage fails the waiting submits unsent, and later ones succeed", async () => {
  const sent = new Set<number>();
  const client = clientOf((payloads) => {
    payloads.forEach((n) => sent.add(n));
    return payloads.length > 1 ? new Response("", { status: 502 }) : Response.json(created(7));
  });
  const names = await times(3000, (n) => client.submit("t", n).catch(({ name }: Error) => name));
  expect([sent.size, names]).toEqual([1024, range(3000).map((n) => (n < 1024 ? "OutcomeUnknown" : "Unreachable"))]);
  expect((await client.submit("t")).id).toBe("7");
});

test("a refusal after a lost response leaves the outcome unknown", async () => {
  const refused = { Error: { ...BUSY, retry_after_ms: 60_000 } };
  const replies = [new Response("", { status: 502 }), Response.json([refused, refused])];
  const client = clientOf(() => replies.shift()!);
  await times(2, () => expect(client.submit("t")).rejects.toMatchObject({ name: "OutcomeUnknown" }));
});

test.each([
  ["retry_exhausted", 2],
  ["partition_unavailable", 21],
  ["outcome_unknown", 21],
])("items that fail with %s are resent over one connection", async (code, expected) => {
  let requests = 0;
  let open = 0;
  let most = 0;
  const client = clientOf(async (payloads) => {
    if (++requests === 1) return Response.json(payloads.map(() => ({ Error: { status: 503, code, error: "" } })));
    most = Math.max(most, ++open);
    await setImmediate();
    open--;
    return Response.json(payloads.length > 1 ? payloads.map(created) : created(payloads[0]!));
  });
  await times(20, (n) => client.submit("t", n));
  expect([requests, most]).toEqual([expected, 1]);
});

const REFUSED = { ...BUSY, retry_after_ms: 60_000 };
const MOVING = { status: 503, code: "partition_unavailable", error: "moving" };

test.each([
  ["one key", "aa", REFUSED],
  ["two keys", "ab", REFUSED],
  ["keys that are resent alone", "ab", MOVING],
])("refused messages to %s have an unknown outcome after a lost response", async (_, keys, error) => {
  const replies = [new Response("", { status: 502 }), Response.json({ items: [{ error }, { error }] })];
  const client = clientOf(() => replies.shift() ?? Response.json(REFUSED, { status: 429 }));
  await times(2, (n) =>
    expect(client.actor("log", keys[n]!).tell("add", n)).rejects.toMatchObject({ name: "OutcomeUnknown" }),
  );
});

test.each([
  [1, Response.json({ code: "retry_exhausted", error: "" }, { status: 500 })],
  [2, Response.json([{ Error: MOVING }, { Error: MOVING }])],
])("no later outage hides the lost response of %i submits", async (count, second) => {
  const replies = [new Response("", { status: 502 }), second];
  const client = clientOf(() => replies.shift() ?? Response.json(REFUSED, { status: 429 }));
  await times(count, () => expect(client.submit("t")).rejects.toMatchObject({ name: "OutcomeUnknown" }));
});

test.each([
  ["shared", 5000],
  ["resent alone", 100],
])("messages to many keys keep 32 requests open: %s", async (way, count) => {
  let open = 0;
  let most = 0;
  const client = clientOf(async (payloads) => {
    most = Math.max(most, ++open);
    await setImmediate();
    open--;
    const isMoving = way !== "shared" && payloads.length > 1;
    return Response.json({ items: payloads.map(() => (isMoving ? { error: MOVING } : { execution_id: "e" })) });
  });
  await times(count, (n) => client.actor("log", String(n)).tell("add", n));
  expect(most).toBe(32);
});

test("messages that wait for the window fail unsent when a node refuses all others", async () => {
  let requests = 0;
  const client = clientOf(
    (payloads) => (requests++, Response.json({ items: payloads.map(() => ({ error: REFUSED })) })),
  );
  const results = await Promise.allSettled(range(5000).map((n) => client.actor("log", String(n)).tell("add", n)));
  const names = results.map((result) => result.status === "rejected" && (result.reason as Error).name);
  expect([requests, new Set(names)]).toEqual([32, new Set(["Refused"])]);
});

test("an ask's signal ends its wait during the retries of its message", async () => {
  const controller = new AbortController();
  const replies = [limited(), limited({ "retry-after": "3600" })];
  const client = clientOf(() => (controller.abort(new Error("left")), replies.shift()!));
  await expect(client.actor("log", "k").ask("add", 1, { signal: controller.signal })).rejects.toThrow("left");
});
