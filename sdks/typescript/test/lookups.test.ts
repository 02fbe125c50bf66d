// Limits by name, executions by key, and the feed of events.
import { readFileSync } from "node:fs";
import { Client, limitId } from "leasehold";
import { expect, test } from "vitest";
import { engine, mock, root, until, worker } from "./rig.js";

async function take<T>(count: number, feed: AsyncIterable<T>): Promise<T[]> {
  const items: T[] = [];
  for await (const item of feed) if (items.push(item) === count) break;
  return items;
}

test.each(["budget", "quota"] as const)("the name of a %s has the id of every SDK", (of) => {
  const text = readFileSync(`${root}/../../tests/sdks/vectors/limit_names.json`, "utf8");
  for (const row of JSON.parse(text) as { name: string; budget: string | null; quota: string | null }[]) {
    if (row[of]) expect(limitId(row.name, of)).toBe(row[of]);
    else expect(() => limitId(row.name, of)).toThrow(`is not a valid ${of} name`);
  }
});

test("limits go by name", async () => {
  const e = await engine();
  const { client } = e;
  await client.createBudget("tokens", { limits: { tokens: 9 } });
  await client.createQuota("seats", { concurrency: 1 });
  await e.start(worker().on("t", (_, _steps, ctx) => ctx.spend("tokens", { tokens: 4 })));
  const run = await client.submit("t", 1, { budgets: ["tokens"], quota: "seats" });
  await run.result();
  expect((await run.explain()).limits?.map(({ name }) => name)).toEqual(["tokens", "seats"]);
  expect((await client.call("get_budget_status", { budget_id: limitId("tokens", "budget") })).usage).toEqual({
    tokens: 4,
  });
});

test("a submit that names a missing limit is refused", async () => {
  const { client } = await engine();
  await expect(client.submit("t", 1, { budgets: ["tokns"] })).rejects.toThrow(limitId("tokns", "budget"));
  await expect(client.submit("t", 1, { quota: "seets" })).rejects.toMatchObject({ code: "quota_policy_not_found" });
});

test("a reservation waits for a missing budget, and gets nothing from an empty one", async () => {
  const e = await engine();
  const w = worker().on("t", async (_, _steps, ctx) => void (await ctx.reserve("credit", { tokens: 1000 })));
  await e.start(w);
  const run = await e.client.submit("t");
  await until(() => w.lines.join().includes("budget credit does not exist"));
  await e.client.createBudget("credit", { limits: { tokens: 0 } });
  await expect(run.result()).rejects.toThrow("out of tokens");
});

test("a key finds its execution", async () => {
  const client = new Client({ url: (await engine()).url, namespace: "shop" });
  for (const key of [{ singleton: "7" }, { idempotencyKey: "7" }]) {
    expect(await client.find("cart", key)).toBeUndefined();
    expect((await client.submit("cart", 1, key)).id).toBe((await client.find("cart", key))?.id);
  }
  await expect(client.find("order", { idempotencyKey: "7" })).rejects.toThrow("has the kind cart");
});

test("events begin at the call, and resume at a cursor", async () => {
  const { client } = await engine();
  const wanted = { family: "completion", kind: ["a", "b"] } as const;
  const end = (kind: string) => client.submit(kind).then(async (run) => (await run.cancel(), run.id));
  await end("a");
  const events = await client.events(wanted);
  await end("other");
  const execution_id = await end("b");
  const [event] = await take(1, events);
  expect(event).toMatchObject({ type: "completed", outcome: "cancelled", execution_id });
  expect(await take(1, await client.events({ ...wanted, cursor: event!.cursor }))).toMatchObject([{ id: event!.id }]);
  expect(await take(1, await client.events({ checkpoints: true }))).toMatchObject([{ type: "checkpoint" }]);
  await expect(client.events({ cursor: "damaged" })).rejects.toThrow("cursor");
});

test("a broken feed loses and repeats no event", async () => {
  const ids = ["1-5-9-0", "1-5-9", "2-5-1", "1-5-10"];
  const cursors: unknown[] = [];
  const url = await mock(({ url }, response) => {
    const count = cursors.push(url!.split("=")[1]);
    const events = ids.slice(0, count).map((id) => ({ item: "event", type: "held", id }));
    const items = [{ item: "checkpoint", cursor: `c${count}` }, ...events];
    response.end(items.map((item) => `data: ${JSON.stringify(item)}\n\n`).join(""));
  });
  expect((await take(4, await new Client({ url }).events())).map(({ id }) => id)).toEqual(ids);
  expect(cursors).toEqual(["now", "c1", "c2", "c3"]);
});

test("a limit that exists with other numbers is logged, and so is an unknown dimension", async () => {
  const e = await engine();
  const w = worker();
  const warned: unknown[] = [];
  const client = new Client({ url: e.url, logger: { ...console, warn: (text: string) => void warned.push(text) } });
  for (const tokens of [600, 600, 60]) await client.createBudget("words", { limits: { tokens } });
  expect(warned).toHaveLength(1);
  await e.start(w.on("t", (_, _steps, ctx) => ctx.spend("words", { tokns: 1 })));
  await (await e.client.submit("t")).result();
  expect(w.lines.join()).toContain("tokns");
});
