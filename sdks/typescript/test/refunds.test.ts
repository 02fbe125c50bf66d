// No bug, race, crash or replay charges, refunds or ships an order by mistake.
import { createInterface } from "node:readline";
import { Client, type Execution } from "leasehold";
import { expect, test } from "vitest";
import { engine, node, parked, until } from "./rig.js";

async function shop(env: NodeJS.ProcessEnv) {
  const e = await engine();
  const client = new Client({ url: e.url });
  const lines: string[] = [];
  const start = (env: NodeJS.ProcessEnv) => {
    const started = node(["test/fixtures/shop.js"], { LEASEHOLD_URL: e.url, ...env });
    createInterface(started.child.stdout).on("line", (line) => lines.push(line));
    return started;
  };

  let app = start(env);
  /** Kills the worker, and starts another. */
  async function deploy(env: NodeJS.ProcessEnv = {}) {
    app.child.kill("SIGKILL");
    await app.closed;
    app = start(env);
  }
  /** Waits until the worker has crashed, and gives its execution to another. */
  async function recover(run: Execution, env: NodeJS.ProcessEnv = {}) {
    await app.closed;
    await client.call("revoke_lease", { execution_id: run.id });
    await deploy(env);
  }
  /** Stops the worker, and returns its effects. A repeat under the same key is marked as such. */
  async function effects() {
    app.child.kill("SIGKILL");
    await app.closed;
    return lines.map((line, at) => line.split(" ")[0]! + (lines.indexOf(line) < at ? " again" : ""));
  }
  const refunded = () => until(() => expect(lines.join()).toContain("refund"));
  return { e, client, deploy, recover, effects, refunded };
}

const BROKEN = { BROKEN: "1" };

test.for(["the handler", "a step", "a step whose errors are caught", "a child's payload", "the result"])(
  "a bug in %s refunds nothing, and the order ships after a fix",
  async (place) => {
    const { client, deploy, effects } = await shop(BROKEN);
    const run = await client.submit("typo", place);
    await parked(run);
    await deploy();
    expect([await run.wait(), await effects()]).toEqual(["completed", ["charge", "ship"]]);
  },
);

test("a bug in a child without steps refunds nothing", async () => {
  const { client, deploy, effects } = await shop(BROKEN);
  const run = await client.submit("typo", "a child");
  const pack = client.execution(
    await until(async () => (await run.steps()).find(({ child_id }) => child_id)!.child_id!),
  );
  await parked(pack);
  await deploy();
  expect([await run.wait(), await effects()]).toEqual(["completed", ["charge", "ship"]]);
});

test("cancelling an order that waits for a fix refunds it once", async () => {
  const { client, effects, refunded } = await shop(BROKEN);
  const run = await client.submit("typo", "the handler");
  expect(await parked(run)).toContain("throw Permanent to fail on purpose");
  await run.cancel();
  await refunded();
  expect(await effects()).toEqual(["charge", "refund"]);
});

test.for(["the charge's result", "a step without retries"])("a bug in %s waits for an operator", async (place) => {
  const { e, client, deploy, effects } = await shop(BROKEN);
  const run = await client.submit("typo", place);
  expect(await parked(run)).toContain("leasehold promote");
  await deploy();
  await e.advance({ days: 1 });
  expect((await run.explain()).blockers[0]).toMatchObject({ cause: "step_unstored" });

  await run.promote();
  const repeated = place === "the charge's result" ? ["charge again"] : [];
  expect([await run.wait(), await effects()]).toEqual(["completed", ["charge", ...repeated, "ship"]]);
});

const LEFT = 'step "charge" took effect after the handler stopped waiting for it';

test.for([
  { rival: "race" },
  { rival: "race", waits: true },
  { rival: "any", waits: true },
  { rival: "wrapped" },
  { rival: "setTimeout" },
])("a charge that has lost a race parks every run until a cancel refunds it: %o", async (order) => {
  const { client, deploy, effects, refunded } = await shop({});
  const run = await client.submit("race", order);
  expect(await parked(run)).toContain(LEFT);
  await deploy();
  expect(await parked(run, 2)).toContain(LEFT);

  await run.cancel();
  await refunded();
  expect(await effects()).toEqual(["charge", "invoice", "refund"]);
});

test.for(["race", "wrapped"])("a crash hides no charge that has lost a %s, and undoes frees it", async (rival) => {
  const { client, deploy, recover, effects } = await shop({ CRASH: "invoice" });
  const run = await client.submit("race", { rival, reverses: true });
  await recover(run, BROKEN);
  expect(await parked(run)).toContain(LEFT);

  await deploy();
  expect(await run.wait()).toBe("completed");
  expect(await effects()).toEqual(["charge", "invoice", "charge again", "invoice again", "refund"]);
});

test("a handler that awaits the loser of a race keeps its effect", async () => {
  const { client, effects } = await shop({});
  const run = await client.submit("race", { rival: "race", waits: true, keeps: true });
  expect([await run.wait(), await effects()]).toEqual(["completed", ["charge", "invoice"]]);
});

test("a replay ships an order that an ordinary step has refunded only with force", async () => {
  const { client, deploy, recover, effects } = await shop({ ...BROKEN, CRASH: "refund" });
  const run = await client.submit("compensate", {});
  await recover(run, BROKEN);
  expect(await run.wait()).toBe("failed");

  await deploy();
  for (const from of [undefined, "ship"])
    await expect(run.replay({ from })).rejects.toMatchObject({ code: "unsafe_replay" });
  await expect(run.replay({ force: true, ifReplays: 1 })).rejects.toMatchObject({ code: "replayed_since" });
  await run.replay({ force: true, ifReplays: 0 });
  expect(await run.wait()).toBe("completed");
  expect(await effects()).toEqual(["charge", "ship", "refund", "refund again", "ship again"]);
});

test("a replay repeats a refund whose error was swallowed, and ships nothing", async () => {
  const { client, deploy, recover, effects } = await shop({ ...BROKEN, CRASH: "refund" });
  const run = await client.submit("compensate", { undoes: "charge" });
  await recover(run, BROKEN);
  expect(await run.wait()).toBe("failed");

  await deploy();
  await run.replay();
  expect(await run.wait()).toBe("failed");
  expect(await effects()).toEqual(["charge", "ship", "refund", "refund again", "refund again"]);
});

test("a charge that is named after a random default keeps its key across a crash", async () => {
  const { client, recover, effects } = await shop({ CRASH: "charge" });
  const run = await client.submit("anonymous", {});
  await recover(run);
  expect([await run.wait(), await effects()]).toEqual(["completed", ["charge", "charge again", "ship"]]);
});
