// Groups, start deadlines and delayed children, as far as the shared scenarios cannot show them.
import { json } from "node:stream/consumers";
import { child, Client, schedule, task } from "leasehold";
import { expect, test } from "vitest";
import { engine, mock, worker } from "./rig.js";

test("cancelAll stays in the namespace of its client", async () => {
  const { client, url } = await engine();
  const staging = new Client({ url, namespace: "staging" });
  const own = await staging.submit("t", null, { group: "g" });
  const foreign = await client.submit("t", null, { group: "g" });
  expect(await staging.cancelAll({ group: "g" })).toBe(1);
  expect(await own.status()).toMatchObject({ public_state: "cancelled" });
  expect(await foreign.status()).toMatchObject({ public_state: "waiting" });
});

test("cancelAll keeps its cursor through an outage", async () => {
  const outage = Array<undefined>(5).fill(undefined);
  const answers = [{ cancelled: 0, next: "a" }, { cancelled: 2, next: "b" }, ...outage, { cancelled: 3, next: null }];
  const requests: unknown[] = [];
  const url = await mock((request, response) => {
    void json(request).then((body) => {
      const answer = answers[requests.push(body) - 1];
      response.writeHead(answer ? 200 : 502).end(JSON.stringify(answer));
    });
  });
  expect(await new Client({ url }).cancelAll({ group: "g" })).toBe(5);
  const rounds = [..."abbbbbb"].map((cursor) => ({ group: "g", cursor, wait_ms: 5000 }));
  expect(requests).toEqual([{ group: "g", wait_ms: 0 }, ...rounds]);
});

test("call refuses to omit the namespace of its client, before it sends anything", async () => {
  let requests = 0;
  const url = await mock((_, response) => (requests++, response.end("{}")));
  const staging = new Client({ url, namespace: "staging" });
  await new Client({ url }).call("search_executions", {});
  await staging.call("server_time_ms", {});
  await staging.call("search_executions", { namespace: undefined });
  await staging.call("start_bulk", { action: "cancel", filter: { namespace: "prod" } });

  const refusal = 'pass namespace: "staging"';
  await expect(staging.call("search_executions", { kind: "a" })).rejects.toThrow(refusal);
  await expect(staging.call("start_bulk", { action: "cancel", filter: { kind: "a" } })).rejects.toThrow(refusal);
  expect(requests).toBe(4);
});

test("a handler is warned of a submit into its own group", async () => {
  const e = await engine();
  const w = worker().on(task<string>("t"), (group, steps) =>
    steps.run("next", async () => (await e.client.submit("next", null, { lane: "other", group })).id),
  );
  await e.start(w);
  for (const group of ["other", "own", "own"]) {
    await (await e.client.submit("t", group, { group: "own" })).result();
    expect(w.lines.filter((line) => line.includes("its own group"))).toHaveLength(group === "own" ? 1 : 0);
  }
});

test("a child starts at the end of its delay", async () => {
  const e = await engine();
  const started: unknown[] = [];
  const time = new Date((await e.now()).getTime() + 7_200_000);
  const w = worker().on("child", (name) => void started.push(name));
  w.on("t", async (_, steps) => {
    for (const [name, delay] of Object.entries({ past: { seconds: -5 }, duration: { hours: 1 }, time })) {
      await steps.spawn(name, "child", name, { delay });
    }
    return steps.call("ordered", "child", null, { delay: time, orderedBy: "k" }).catch(String);
  });
  await e.start(w);
  expect(await (await e.client.submit("t")).result()).toContain("orderedBy cannot be combined with delay");
  for (const [at, seconds] of [3590, 10, 3600].entries()) {
    await e.advance({ seconds });
    expect(started).toEqual(["past", "duration", "time"].slice(0, at + 1));
  }
});

test("wrong options name their remedy", async () => {
  const { client } = await engine();
  const startBy = new Date("2100-01-01");
  await expect(client.cancelAll("g" as never)).rejects.toThrow("as in cancelAll({ group })");
  await expect(client.cancelAll({} as never)).rejects.toThrow("1 to 256 bytes");
  await expect(client.actor("cart", "k").tell("add", 1, { group: "g" } as never)).rejects.toThrow(
    "does not accept group",
  );
  expect(() => task("t", { group: "ü".repeat(129) })).toThrow("1 to 256 bytes");
  expect(() => task("t", { startWithin: { seconds: 0 } })).toThrow("more than 0");
  expect(() => task("t", { startBy })).toThrow("use startWithin");
  expect(() => schedule("s", "t", null, { every: { hours: 1 }, startBy })).toThrow("use startWithin");
  expect(() => child("t", null, { group: "g" })).toThrow("does not accept group");
  expect(() => child("t", null, { delay: startBy } as never)).toThrow("start its handler with steps.sleep");
});
