// A race or a missing `await` drops no message and no failure, and other parallel code is left alone.
import { child, Client, Permanent, type Steps } from "leasehold";
import { expect, test } from "vitest";
import { engine, parked, worker } from "./rig.js";

const HOUR = { hours: 1 };
const undo = () => child("refund", null);

/** Returns the result of a handler that gets these messages after 90 minutes. */
async function play(handler: (steps: Steps) => PromiseLike<unknown>, messages: number[] = []) {
  const e = await engine();
  await e.start(worker().on("t", (_, steps) => handler(steps)));
  const run = await e.client.submit("t");
  await e.advance({ minutes: 90 });
  for (const message of messages) await run.send("paid", message);
  return run.result();
}

test.for(["directly", "in a function"])("a loop that races a receive %s parks, and loses no message", async (how) => {
  const e = await engine();
  let isFixed = false;
  const w = worker({ url: e.url }).on("remind", async (_, steps) => {
    for (let round = 0; ; round++) {
      const receive = steps.receive(["paid", round], "paid", { timeout: isFixed ? HOUR : undefined });
      const rival = how === "directly" ? receive : receive.then((paid) => paid);
      const paid = await (isFixed ? receive : Promise.race([rival, steps.sleep(["nap", round], { seconds: 0 })]));
      if (paid) return paid;
    }
  });
  await w.start();
  const run = await new Client({ url: e.url }).submit("remind");
  expect(await parked(run)).toContain('went on without the result of "paid/0"');
  await run.send("paid", 7);
  await parked(run, 2);

  isFixed = true;
  expect(await run.result()).toBe(7);
});

test.for(["receive", "restart", "close"])("a loser that has taken a message parks the next %s", async (next) => {
  const handler = async (steps: Steps) => {
    await Promise.race([steps.receive("loser", "paid"), steps.sleep("nap", HOUR)]);
    await steps.sleep("remind", HOUR);
    if (next === "receive") return steps.receive("next", "paid");
    return next === "restart" ? steps.restart() : steps.close("rest", "paid");
  };
  await expect(play(handler, [1])).rejects.toThrow(/"loser".*instead of racing a receive/);
});

test("a receive that is raced again keeps its message", async () => {
  const handler = async (steps: Steps) => {
    const paid: unknown[] = [];
    let pending: Promise<unknown> | undefined;
    for (let round = 0; paid.length < 2; round++) {
      pending ??= steps.receive(["paid", round], "paid");
      const won = await Promise.race([pending, steps.sleep(["nap", round], HOUR)]);
      if (won === undefined) continue;
      paid.push(won);
      pending = undefined;
    }
    return paid;
  };
  expect(await play(handler, [1, 2])).toEqual([1, 2]);
});

test("branches that start together share a topic", async () => {
  const branch = async (steps: Steps) => {
    const first = await steps.receive<number>("first", "paid");
    await steps.sleep("work", { minutes: first });
    return [first, await steps.receive("second", "paid")];
  };
  const result = play((steps) => Promise.all(["a", "b"].map((id) => branch(steps.scope(id)))), [1, 2, 3, 4]);
  expect(await result).toEqual([
    [1, 3],
    [2, 4],
  ]);
});

test.for(["all", "races", "races with one limit", "races of steps that have started", "any after a failure"])(
  "charges that the handler has received complete: %s",
  async (how) => {
    const handler = (steps: Steps) => {
      const charge = (id: string) => steps.run(["charge", id], () => id, { undo });
      const limit = steps.sleep("limit", HOUR);
      const ids = ["a", "b"];
      if (how === "all") return Promise.all(ids.map(charge));
      if (how === "races") return Promise.all(ids.map((id) => Promise.race([charge(id), steps.sleep(id, HOUR)])));
      if (how === "races with one limit") return Promise.all(ids.map((id) => Promise.race([limit, charge(id)])));
      if (how !== "any after a failure") return Promise.all(ids.map(charge).map((one) => Promise.race([one, limit])));
      const declined = steps.run("card", () => Promise.reject(new Permanent("declined")));
      return declined.catch(() => Promise.all(ids.map((id) => Promise.any([declined, charge(id)]))));
    };
    expect(await play(handler)).toEqual(["a", "b"]);
  },
);

test.for(["last", "retried", "first", "in a callback"])("a failed step that nothing awaits parks: %s", async (how) => {
  const handler = async (steps: Steps) => {
    const ship = () => steps.run("ship", () => Promise.reject(how === "retried" ? new Error() : new Permanent("no")));
    void (how === "in a callback" ? (async () => await ship())() : ship());
    if (how === "first" || how === "in a callback") await steps.sleep("nap", HOUR);
  };
  await expect(play(handler)).rejects.toThrow('step "ship" has failed, but nothing awaits it');
});

test("a catch lets a step fail without being awaited", async () => {
  const handler = (steps: Steps) => {
    steps.run("audit", () => Promise.reject(new Permanent("no"))).catch(() => {});
    return steps.run("ship", () => "shipped");
  };
  expect(await play(handler)).toBe("shipped");
});
