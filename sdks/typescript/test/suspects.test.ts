// A task that was reclaimed twice in a row starts apart from other such tasks, and does not block the rest.
import { actor, Client, method } from "leasehold";
import { expect, test } from "vitest";
import { engine, proxy, signal, until, worker } from "./rig.js";

const Counter = actor("counter", { state: {}, methods: { read: method<void, number>() } });

/** A worker with two open polls, one for tasks and one for actors, and a way to send it suspects. */
async function watched() {
  const { url } = await engine();
  const client = new Client({ url });
  const seen = { polls: 0, openPolls: 0, renewals: 0, returns: 0 };
  const counted = await proxy(url, ({ url }, response, body) => {
    seen.renewals += Number(body.includes('"renew"'));
    seen.returns += Number(url!.endsWith("give-back"));
    if (!body.includes('"credits"')) return;
    seen.polls++;
    seen.openPolls++;
    response.on("close", () => seen.openPolls--);
  });

  /** Submits a task that a dead worker holds. `reclaim` makes it a suspect. */
  const abandoned = async (options = {}) => {
    const run = await client.submit("t", null, { ...options, policy: { max_reclaim_count: 2 } });
    const dead = { worker_id: "dead", worker_instance_id: "dead", capabilities: ["leasehold.timeouts"] };
    await client.call("poll_tasks", { ...dead, lanes: ["default"], credits: 1, lease_ttl_ms: 600_000 });
    return { run, reclaim: () => client.call("revoke_lease", { execution_id: run.id }) };
  };
  return { client, seen, abandoned, w: worker({ url: counted, slots: 2 }).actor(Counter, { read: () => 7 }) };
}

test("after the start of a suspect near its limit, no poll is open and a second suspect is not claimed", async () => {
  const { seen, abandoned, w } = await watched();
  const first = await abandoned();
  const second = await abandoned();
  const begun = signal<typeof seen>();
  const end = signal();
  await w.on("t", (_) => (begun.resolve({ ...seen }), end)).start();
  await until(() => expect(seen.openPolls).toBe(2));

  await first.reclaim();
  const { openPolls, polls, renewals } = await begun;
  expect(openPolls).toBe(0);

  await second.reclaim();
  await until(() => expect(seen.renewals).toBeGreaterThan(renewals + 1));
  expect(seen).toMatchObject({ polls, returns: 0 });

  end.resolve();
  await Promise.all([first.run.result(), second.run.result()]);
});

test("the wait for open polls does not use up the timeout of a suspect", async () => {
  const { seen, abandoned, w } = await watched();
  const { run, reclaim } = await abandoned({ timeout: { seconds: 1.5 } });
  await reclaim();
  await w.on("t", (_, steps) => steps.run("a", () => seen.openPolls)).start();

  expect(await run.result()).toBe(0);
});

test("a suspect can ask an actor of its own worker", async () => {
  const { client, abandoned, w } = await watched();
  const { run, reclaim } = await abandoned({ timeout: { seconds: 20 } });
  await reclaim();
  await w.on("t", (_) => client.actor(Counter, "a").read()).start();

  expect(await run.result()).toBe(7);
});

/** Returns two tasks that have lost their worker so many times. */
async function crashed(client: Client, times: number) {
  const runs = await Promise.all([1, 2].map(() => client.submit("t", null, { timeout: { seconds: 40 } })));
  const dead = { worker_id: "dead", worker_instance_id: "dead", capabilities: ["leasehold.timeouts"] };
  for (let crash = 0; crash < times; crash++) {
    await client.call("poll_tasks", { ...dead, lanes: ["default"], credits: 2, lease_ttl_ms: 600_000 });
    for (const { id } of runs) await client.call("revoke_lease", { execution_id: id });
  }
  return runs;
}

test("a suspect gets work done by its own worker while another suspect waits", async () => {
  const { client, w } = await watched();
  const runs = await crashed(client, 4);
  const events: unknown[] = [];
  w.on("other", (_) => "done");
  w.on("t", async (_) => {
    events.push("start");
    events.push(await (await client.submit("other", null)).result());
  });
  await w.start();

  await Promise.all(runs.map((run) => run.result()));
  expect(events).toEqual(["start", "done", "start", "done"]);
});

test("new suspects can wait for each other", async () => {
  const { client, w } = await watched();
  const runs = await crashed(client, 2);
  const both = signal<string>();
  let started = 0;
  w.on("t", (_) => {
    if (++started === 2) both.resolve("met");
    return both;
  });
  await w.start();

  expect(await Promise.all(runs.map((run) => run.result()))).toEqual(["met", "met"]);
});
