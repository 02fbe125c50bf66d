// The requests that messages take: polls with finishes, and several keys in one send.
import type { ServerResponse } from "node:http";
import { actor, Client, method } from "leasehold";
import { expect, test } from "vitest";
import { engine, proxy, signal, times, until, worker } from "./rig.js";

const Counter = actor("counter", { state: { sum: 0 }, methods: { add: method<number, number>() } });

interface Send {
  key: string;
  wait_ms: number;
  items: { key?: string; payload: number }[];
}

/** A client and a worker behind one proxy. The method waits at `gate` for the key `slow`. */
async function rig(intercept?: (send: Send, response: ServerResponse) => unknown) {
  const e = await engine();
  const seen = { sends: [] as Send[], ofWorker: 0 };
  const url = await proxy(e.url, ({ url }, response, body) => {
    if (body.includes('"credits"') || body.includes('"messages"')) seen.ofWorker++;
    if (!url!.endsWith("/messages")) return false;
    seen.sends.push(JSON.parse(body) as Send);
    return intercept?.(seen.sends.at(-1)!, response);
  });
  const gate = signal();
  const w = worker({ url }).actor(Counter, {
    async add(me, value) {
      if (me.key === "slow") await gate;
      return (me.state.sum += value);
    },
  });
  const client = new Client({ url });
  return { e, w, seen, gate, at: (key: string | number) => client.actor(Counter, String(key)) };
}

const keysOf = ({ key, items }: Send) => items.map((item) => item.key ?? key).join("");

test("a hot key takes at most 1.1 requests of its worker for each message", async () => {
  const { e, w, seen, at } = await rig();
  const runs = await times(100, () => at("hot").submit.add(1));
  await w.start();
  expect(await runs.at(-1)!.result()).toBe(100);
  expect(seen.ofWorker / 100).toBeLessThanOrEqual(1.1);
  await e.stop();
});

test("a slow method with a message behind it keeps no other key from a slot", async () => {
  const { e, w, gate, at } = await rig();
  const slow = await times(2, () => at("slow").submit.add(1));
  await w.start();
  await until(async () => expect((await slow[0]!.status()).public_state).toBe("active"));
  expect(await at("other").add(5)).toBe(5);
  gate.resolve();
  expect(await slow[1]!.result()).toBe(2);
  await e.stop();
});

test("asks of different keys share a request, and each key keeps its order", async () => {
  const { e, w, seen, at } = await rig();
  await w.start();
  expect(await Promise.all([at("a").add(1), at("b").add(10), at("a").add(2), at("b").add(20)])).toEqual([1, 10, 3, 30]);
  expect(seen.sends).toMatchObject([{ key: "a" }]);
  expect(seen.sends[0]!.items.map(({ key }) => key)).toEqual([undefined, undefined, "b", "b"]);
  await e.stop();
});

test("a shared request holds at most 128 items", async () => {
  const { seen, at } = await rig();
  await times(150, (number) => at(number % 3).tell.add(1));
  expect(seen.sends.map(({ items }) => items.length).sort((a, b) => a - b)).toEqual([50, 100]);
});

test("a slow ask holds back neither the asks nor the tells of other keys", async () => {
  const { e, w, seen, gate, at } = await rig();
  await w.start();
  const slow = at("slow").add(1);
  const [first] = await Promise.all([at("a").add(1), at("b").tell.add(1), at("c").tell.add(1)]);
  expect([first, await at("a").add(1)]).toEqual([1, 2]);
  const waits = Object.fromEntries(seen.sends.map((send) => [keysOf(send), send.wait_ms]));
  expect(waits).toEqual({ slowa: 100, bc: 0, a: 100 });
  gate.resolve();
  expect(await slow).toBe(1);
  await e.stop();
});

const DOWN = { status: 503, code: "resource_exhausted", error: "no room" };

test("a key that fails holds back only its own later sends", async () => {
  const arrived = signal();
  const queued = signal();
  const { seen, at } = await rig(async (send, response) => {
    if (keysOf(send) === "a") return response.writeHead(503).end(JSON.stringify(DOWN));
    if (keysOf(send) !== "ab") return false;
    arrived.resolve();
    await queued;
    return response.end(JSON.stringify({ items: [{ error: DOWN }, { execution_id: "stored" }] }));
  });
  const first = Promise.allSettled([at("a").tell.add(1), at("b").tell.add(1)]);
  await arrived;
  const later = Promise.allSettled([at("a").tell.add(2), at("b").tell.add(2)]);
  queued.resolve();
  const outcomes = [{ reason: { code: DOWN.code } }, { status: "fulfilled" }];
  expect([await first, await later]).toMatchObject([outcomes, outcomes]);
  const sent = seen.sends.map((send) => `${keysOf(send)}${send.items[0]!.payload}`);
  expect(sent.sort()).toEqual(["a1", "ab1", "b2"]);
});
