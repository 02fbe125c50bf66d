// The calls of a worker that share a request. A timer fires only when the test says so.
import { expect, onTestFinished, test, vi } from "vitest";
import type { Connection } from "../src/api/connection.js";
import { deferred, nextTurn } from "../src/core/time.js";
import * as real from "../src/core/timers.js";
import { Outbox, type Outgoing } from "../src/worker/outbox.js";

/** An outbox whose server lists the number of calls in each request, and holds the first request. */
function rig() {
  const timers = vi.spyOn(real, "setTimeout").mockReturnValue(undefined as never);
  onTestFinished(() => timers.mockRestore());
  const sizes: number[] = [];
  const answers = deferred();
  const send = async ({ bytes }: { bytes?: Buffer }) => {
    // The head of an exchange ends with one separator. A single call has no `bytes`.
    const { items } = bytes ? (JSON.parse(bytes.subarray(0, -1).toString()) as { items: object[] }) : { items: [{}] };
    if (sizes.push(items.length) === 1) await answers.promise;
    return items;
  };
  const outbox = new Outbox({ send } as unknown as Connection);
  const call = (operation: Outgoing["operation"]) => outbox.add({ operation, id: "a", body: () => "{}" });
  return { sizes, answers, call, fire: () => timers.mock.lastCall![0]() };
}

async function turns() {
  for (let turn = 0; turn < 10; turn++) await nextTurn();
}

test.each([
  ["write_steps", [1, 2]],
  ["renew", [1, 1, 1]],
] as const)("two writes behind an unanswered %s make requests of %j calls", async (first, expected) => {
  const { sizes, answers, call } = rig();
  const held = call(first);
  await turns();
  const other = call("write_steps");
  await turns();
  answers.resolve();
  await held.then(nextTurn);
  await Promise.all([call("write_steps"), other]);
  expect(sizes).toEqual(expected);
});

test("an unanswered write of steps holds a renewal only until a timer fires", async () => {
  const { sizes, call, fire } = rig();
  void call("write_steps");
  await turns();
  const renewal = call("renew");
  await turns();
  expect(sizes).toEqual([1]);
  fire();
  await renewal;
  expect(sizes).toEqual([1, 1]);
});
