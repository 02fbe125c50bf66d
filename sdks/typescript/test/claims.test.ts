// What a worker declares, and which of its claims it starts.
import { Client, schedule, task } from "leasehold";
import { expect, onTestFinished, test, vi } from "vitest";
import { z } from "zod";
import { engine, proxy, recorder, signal, until, worker } from "./rig.js";

test("a worker declares its tasks, and limits that do not apply are logged once", async () => {
  const e = await engine();
  const { lines, logger } = recorder();
  const quota = crypto.randomUUID();
  const budget = crypto.randomUUID();
  const input = z.object({ since: z.coerce.date().optional(), page: z.int() });
  const fetch = task("fetch", { description: "Reads a page.", input, retries: 3, quota });
  const w = worker().on(fetch, () => 1);
  await e.start(w);
  const client = new Client({ url: e.url, logger });
  await client.createQuota(quota, { concurrency: 9 });
  await client.createBudget(budget, { limits: { tokens: 1 } });
  for (const given of [fetch, fetch, "fetch", "fetch"]) await client.submit(given, { page: 1 }, { budgets: [budget] });
  const known = crypto.randomUUID();
  const knownBudget = crypto.randomUUID();
  await expect(client.createQuota(known, { rate: { limit: 1, per: { seconds: 0.1 } } })).rejects.toThrow(
    "window_seconds",
  );
  await client.createQuota(known, { concurrency: 1 });
  await client.createBudget(knownBudget, { limits: { tokens: 1 } });
  await client.submit(fetch, { page: 1 }, { quota: known, budgets: [knownBudget] });
  await e.advance();
  expect(lines).toEqual([]);
  expect(w.lines).toEqual([expect.stringContaining("runs without the retries and quota")]);
  expect((await client.call("list_tasks", {})).items).toMatchObject([
    {
      description: "Reads a page.",
      lane_id: "default",
      policy: { quota_policy_id: quota },
      payload_schema: { required: ["page"] },
    },
  ]);
});

test("delayed work outlasts the wrong worker", async () => {
  const e = await engine();
  const wrong = worker().on("other", () => 1);
  await e.start(wrong);
  const run = await e.client.submit("remind", null, { delay: { minutes: 15 } });
  await e.advance({ minutes: 15, seconds: 1 });
  await until(() => expect(wrong.lines[0]).toMatch(/to the queue.*"remind".*default/));
  e.stub("remind", () => "done");
  expect(await run.result()).toBe("done");
});

test("a worker with only schedules does not poll, and logs what another set does to them", async () => {
  const e = await engine();
  const paths: unknown[] = [];
  const url = await proxy(e.url, ({ url }) => void paths.push(url));
  const logs = [];
  for (const name of ["a", "b", "a"]) {
    const w = worker({ url }).schedules("shop", [
      schedule(name, "job", null, { cron: "@daily", replaceUnclaimed: true }),
    ]);
    await w.start();
    await w.stop();
    logs.push(w.lines.join());
  }
  expect(logs).toEqual([
    "",
    expect.stringMatching(/no longer include .*a, which/),
    expect.stringContaining("superseded"),
  ]);
  expect(new Set(paths)).toEqual(new Set(["/v1/capabilities", "/v1/schedule-sets/shop"]));
});

test.for([{ timeout: { hours: 1 } }, { quota: "0b9c8d7e-6f5a-4b3c-9d2e-1f0a9b8c7d6e" }])(
  "a task with %j does not wait in a worker",
  async (policy) => {
    const e = await engine();
    const begun = signal();
    const end = signal();
    if (policy.quota) await e.client.createQuota(policy.quota, { rate: { limit: 9, per: { seconds: 1 } } });
    const runs = await Promise.all([1, 2, 3].map(() => e.client.submit("limited", null, policy)));
    await e.start(worker({ slots: 1, prefetch: 100 }).on("limited", () => (begun.resolve(), end)));
    await begun;
    await until(async () => {
      const states = await Promise.all(runs.map(async (run) => (await run.status()).public_state));
      expect(states.sort()).toEqual(["active", "waiting", "waiting"]);
    });
    end.resolve();
    for (const run of runs) await run.result();
  },
);

test("a prefetched task that was replaced does not start", async () => {
  const e = await engine();
  const end = signal();
  const seen: unknown[] = [];
  const now = performance.now.bind(performance);
  await e.start(worker({ slots: 1, prefetch: 100 }).on("save", (n) => (seen.push(n), end)));
  for (const n of [0, 1, 2, 3]) {
    const run = await e.client.submit("save", n, n ? { replacing: "doc" } : {});
    await until(async () => expect((await run.status()).public_state).toBe("active"));
  }
  const clock = vi.spyOn(performance, "now").mockImplementation(() => now() + 1000);
  onTestFinished(() => clock.mockRestore());
  end.resolve();
  await e.advance();
  expect(seen).toEqual([0, 3]);
});

test.for([
  { most: 2, together: 1 },
  { most: 3, together: 3 },
])("after one of $most reclaims, a worker holds $together at once", async ({ most, together }) => {
  const e = await engine();
  const held: number[] = [];
  const all = signal();
  const runs = await Promise.all(
    [1, 2, 3].map(() => e.client.submit("job", null, { policy: { max_reclaim_count: most } })),
  );
  await e.client.call("poll_tasks", {
    worker_id: "dead",
    worker_instance_id: "dead",
    lanes: ["default"],
    credits: 3,
    lease_ttl_ms: 30_000,
  });
  for (const { id } of runs) await e.client.call("revoke_lease", { execution_id: id });
  const w = worker().on("job", async () => {
    const states = await Promise.all(runs.map((run) => run.status()));
    if (held.push(states.filter(({ state_vector }) => state_vector.ownership_state === "leased").length) === together)
      all.resolve();
    await all;
  });
  await e.start(w);
  for (const run of runs) await run.result();
  expect(held).toEqual([together, together, together]);
});
