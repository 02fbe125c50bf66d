// The id that takes the place of a plain submit's key, and the repeats that rest on it.
import { createHook } from "node:async_hooks";
import { Client, type ClientOptions, Codec, encryption, OutcomeUnknown, task } from "leasehold";
import { expect, test } from "vitest";
import { orderedUuid } from "../src/client/ids.js";
import { clock, engine, times, worker } from "./rig.js";

type Create = Record<string, unknown>;

/** A client whose creates are listed. `placement` changes that answer, and `lose` replaces the answer to creates. */
async function rig(options?: ClientOptions) {
  const e = await engine();
  const net = {
    routes: [] as string[],
    creates: [] as Create[],
    placement: {} as object,
    lose: undefined as ((answer: Response) => Response | Promise<Response>) | undefined,
  };
  const spy: typeof fetch = async (url, init) => {
    const route = (url as string).replace(/.*\//, "");
    net.routes.push(route);
    const answer = await fetch(url, init);
    if (route === "placement") return Response.json({ ...((await answer.json()) as object), ...net.placement });
    if (route !== "bulk" && route !== "executions") return answer;
    const body = JSON.parse(init!.body as string) as { executions?: Create[] };
    net.creates.push(...(body.executions ?? [body]));
    const { lose } = net;
    net.lose = undefined;
    return lose?.(answer) ?? answer;
  };
  const client = new Client({ url: e.url, fetch: spy, ...options });
  /** Submits enough to read the placement, and forgets those requests. */
  const warm = async () => {
    await times(16, () => client.submit("warm", 0, { lane: "warm" }));
    net.routes.length = net.creates.length = 0;
  };
  const stored = async () => (await e.client.call("search_executions", { limit: 1000, kind: "t" })).items.length;
  return { e, client, net, warm, stored, time: clock() };
}

const broken = () => new Response("", { status: 502 });

async function unknownItems(answer: Response) {
  const lost = { Error: { status: 503, code: "outcome_unknown", error: "" } };
  return Response.json(((await answer.json()) as unknown[]).map(() => lost));
}

test("ids rise within one millisecond, beyond the counter, and while the time goes back", () => {
  const ids = [...Array<number>(5000).fill(1e12), 1e12 - 5, 1e12 + 9].map(orderedUuid);
  expect([...new Set(ids)].sort()).toEqual(ids);
  expect(ids.filter((id) => !/^\w{8}-\w{4}-7\w{3}-[89ab]\w{3}-\w{12}$/.test(id))).toEqual([]);
  expect(ids.at(-1)).toMatch(/^00e8d4a5-1009-7000-/);
});

test("a plain submit has an id, no key and no policy, and a partition keeps the order of the calls", async () => {
  const { e, client, net } = await rig();
  const runs = await times(100, (at) => client.submit("t", at));
  expect(net.routes).toEqual(["placement", "bulk"]);
  const execution_id: unknown = expect.any(String);
  expect(net.creates).toEqual(runs.map((_, payload) => ({ execution_id, execution_kind: "t", payload })));
  const order: number[] = [];
  await e.start(worker({ slots: 1 }).on("t", (at: number) => void order.push(at)));
  await e.advance();
  expect(order.toSorted((a, b) => (a >> 4) - (b >> 4))).toEqual(runs.map((_, at) => at));
});

test("a submit keeps its key where an id would not do", async () => {
  const { client, net, warm, time } = await rig();
  await warm();
  await client.submit("t", 0, { retention: { minutes: 10 }, retries: 2 });
  await client.submit("t", 0, { retention: { minutes: 9 } });
  await client.submit("t", 0, { orderedBy: "k" });
  await client.submit("t", 0, { idempotencyKey: "mine" });
  await client.submit("t", 0, { policy: { dedup_window_ms: 5000 } });
  const forms = net.creates.map((create) => ["execution_id", "idempotency_key"].filter((name) => name in create));
  expect(forms).toEqual([["execution_id"], ...Array<string[]>(4).fill(["idempotency_key"])]);
  await warm();
  time.pass(10_000);
  net.placement = { keeps_ended: false };
  await client.submit("t");
  expect([net.routes, "execution_id" in net.creates[0]!]).toEqual([["placement", "executions"], false]);
});

test("a server that may delete finished executions gets rising keys and a partition", async () => {
  const { client, net, stored } = await rig();
  net.placement = { keeps_ended: false };
  net.lose = broken;
  await times(32, () => client.submit("t"));
  expect([net.routes, await stored()]).toEqual([["placement", "bulk", "bulk"], 32]);
  const form = { partition_id: expect.any(Number) as number, policy: { dedup_window_ms: 600_000 } };
  expect(net.creates).toMatchObject(Array(64).fill(form));
  const stamps = net.creates.slice(0, 32).map(({ idempotency_key }) => /^~lh.{11}/.exec(idempotency_key as string)![0]);
  expect(stamps).toEqual(stamps.toSorted());
});

const LOSSES = [
  ["its answer", 1, broken, ["executions", "placement", "executions"]],
  ["the answer to a bulk", 2, broken, ["bulk", "placement", "bulk"]],
  ["the outcome of an item", 2, unknownItems, ["bulk", "placement", "executions", "executions"]],
] as const;

test.each(LOSSES)("a submit that loses %s is repeated with its id", async (_, length, lose, routes) => {
  const { client, net, warm, stored } = await rig();
  await warm();
  net.lose = lose;
  const runs = await times(length, (at) => client.submit("t", at));
  expect([net.routes, await stored(), runs.some((run) => run.duplicate)]).toEqual([routes, length, false]);
  expect(net.creates.slice(length)).toEqual(expect.arrayContaining(net.creates.slice(0, length)));
});

test.each(LOSSES)("a submit that loses %s is not repeated once retention is short", async (_, length, lose, routes) => {
  const { client, net, warm } = await rig();
  await warm();
  net.lose = lose;
  net.placement = { keeps_ended: false };
  await times(length, () => expect(client.submit("t")).rejects.toThrow(OutcomeUnknown));
  expect(net.routes).toEqual(routes.slice(0, 2));
});

test("a submit with a key is repeated although its neighbour's id no longer allows that", async () => {
  const { client, net, warm, stored } = await rig();
  await warm();
  net.lose = broken;
  net.placement = { keeps_ended: false };
  const both = await Promise.allSettled([client.submit("t"), client.submit("t", 0, { idempotencyKey: "k" })]);
  expect(both).toMatchObject([{ reason: { name: "OutcomeUnknown" } }, { status: "fulfilled" }]);
  expect([net.routes, await stored()]).toEqual([["bulk", "placement", "executions"], 2]);
});

test("an id in a partition that the store lacks gives way to a key", async () => {
  const { client, net, stored } = await rig();
  net.placement = { partitions: [60_000] };
  await times(16, () => client.submit("t"));
  expect([net.creates[0]!.execution_id, await stored()]).toEqual([expect.stringContaining("{fp:60000}"), 16]);
});

test("a codec salts each payload with its id, in a bulk as alone", async () => {
  const layers = [encryption({ keys: { k: Buffer.alloc(32, 1).toString("hex") }, current: "k" })];
  const { client, net, warm } = await rig({ codec: new Codec({ layers }) });
  await warm();
  net.lose = unknownItems;
  await times(2, () => client.submit("t", "secret"));
  const payloads = net.creates.map(({ payload }) => JSON.stringify(payload));
  expect([payloads.length, new Set(payloads).size, payloads.join().includes("secret")]).toEqual([4, 2, false]);
});

test("the options of one submit do not reach the next of its task", async () => {
  const { client, net } = await rig();
  const job = task("t", { retries: 1 });
  await client.submit(job, 1, { replacing: "k" });
  await client.submit(job, 2, { delay: { seconds: 1 }, lane: "other" });
  await client.submit(job, 3);
  const { idempotency_key, ...last } = net.creates[2]!;
  const policy = { dedup_window_ms: 600_000, retry_policy: { max_retries: 1 } };
  expect(last).toEqual({ execution_kind: "t", payload: 3, policy });
});

test("a plain submit in a bulk makes at most 7 promises", async () => {
  const client = new Client({ url: (await engine()).url });
  const job = task("t");
  await times(16, () => client.submit(job));
  let promises = 0;
  const hook = createHook({ init: (_, type) => void (type === "PROMISE" && promises++) }).enable();
  const runs = Array.from({ length: 1024 }, (_, at) => client.submit(job, at));
  await runs.at(-1);
  hook.disable();
  await Promise.all(runs);
  expect(promises / 1024).toBeLessThanOrEqual(7);
});
