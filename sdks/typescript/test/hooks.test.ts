// The task that runs after a failure.
import { child, type Failure, Permanent, task } from "leasehold";
import { expect, test } from "vitest";
import { engine, until, worker } from "./rig.js";

const alert = task<Failure, void>("alert", { lane: "alerts" });

test("a hook hears of a failure after its undo, and of an expiry", async () => {
  const e = await engine();
  const told: unknown[] = [];
  const order = task("order", { afterFailure: alert });
  const w = worker();
  w.on(alert, (failure) => void told.push(failure));
  w.on("release", () => void told.push("undone"));
  w.on(order, async (_, steps) => {
    await steps.run("hold", () => 1, { undo: () => child("release", 1) });
    throw new Permanent("no stock", { category: "stock" });
  });
  await e.start(w);
  const failed = await e.client.submit(order);
  await until(() => expect(told).toHaveLength(2));
  const unserved = { lane: "nobody", deadline: { milliseconds: 10 } };
  await (await e.client.submit(order, 1, { ...unserved, afterFailure: null })).wait();
  const expired = await e.client.submit(order, 1, unserved);
  await until(() => expect(told).toHaveLength(3));
  expect(told).toMatchObject([
    "undone",
    { execution_id: failed.id, kind: "order", outcome: "failed", category: "stock" },
    { execution_id: expired.id, outcome: "expired", reason: "execution_deadline" },
  ]);
});

test("a hook that could not run is refused with its task", () => {
  for (const own of [{ afterFailure: "b" }, { orderedBy: "k" }]) {
    expect(() => task("t", { afterFailure: task<Failure>("a", own) })).toThrow("cannot have");
  }
  // @ts-expect-error A hook takes a Failure.
  task("t", { afterFailure: task<number>("a") });
});
