// A task that has used half of its reclaims runs while its worker has no poll open, so a crash hits no other suspect.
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
  return { client, seen, abandoned, w: worker({ url: counted }).actor(Counter, { read: () => 7 }) };
}

test("while a suspect runs, no poll is open and a second suspect is not claimed", async () => {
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
