// Waits whose worker is interrupted while it notifies the senders of signals.
import { Wait, type Waitpoint } from "leasehold";
import { expect, test } from "vitest";
import { engine, until, worker } from "./rig.js";

const cases = [{ keys: ["ann"] }, { keys: ["ann", "ben"] }];

test.for(cases)("the next worker sends the same waitpoints for $keys, and keeps earlier votes", async ({ keys }) => {
  const e = await engine();
  const sent: Waitpoint[][] = [];
  const w = worker().on("t", async (_, steps, ctx) => {
    const hang = () => new Promise((resolve) => ctx.signal.addEventListener("abort", resolve));
    const notify = (waitpoints: Waitpoint[]) => sent.push(waitpoints) > 1 || hang();
    const { signals } = await steps.wait("vote", Wait.quorum(keys.length, keys, { notify }));
    return signals.map((signal) => signal.key);
  });
  await e.start(w);
  const run = await e.client.submit("t");
  await until(() => expect(sent).toHaveLength(1));
  for (const key of keys.slice(0, -1)) await run.approve(key, { by: key });

  await e.client.call("revoke_lease", { execution_id: run.id });
  await until(() => expect(sent).toHaveLength(2));
  expect(sent[1]).toEqual(sent[0]);
  await e.client.signal(sent[0]!.at(-1)!, "approved");
  expect(await run.result()).toEqual(keys);
});

test.for(cases)("the senders of $keys may answer during the notification", async ({ keys }) => {
  const e = await engine();
  const notify = async (waitpoints: Waitpoint[]) => {
    for (const waitpoint of waitpoints) await e.client.signal(waitpoint, "approved");
  };
  const w = worker().on("t", async (_, steps) => {
    return (await steps.wait("vote", Wait.quorum(keys.length, keys, { notify }))).isApproved;
  });
  await e.start(w);
  expect(await (await e.client.submit("t")).result()).toBe(true);
});

test.for(cases)("a shutdown keeps the waitpoints of $keys", async ({ keys }) => {
  const e = await engine();
  const sent: Waitpoint[][] = [];
  const voting = () =>
    worker({ url: e.url }).on("t", async (_, steps, ctx) => {
      const hang = () => new Promise((_, reject) => ctx.signal.addEventListener("abort", reject));
      const notify = (waitpoints: Waitpoint[]) => sent.push(waitpoints) > 1 || hang();
      await steps.wait("vote", Wait.quorum(keys.length, keys, { notify }));
    });
  const first = voting();
  await first.start();
  await e.client.submit("t");
  await until(() => expect(sent).toHaveLength(1));
  await first.stop({ grace: { seconds: 0 } });

  await voting().start();
  await until(() => expect(sent).toHaveLength(2));
  expect(sent[1]).toEqual(sent[0]);
});

test.for(["satisfied", "timed_out"])("a hung notification does not hold up a wait that is %s", async (how) => {
  const e = await engine();
  const hung: (() => void)[] = [];
  const notify = async (waitpoints: Waitpoint[]) => {
    if (how === "satisfied") await e.client.signal(waitpoints[0]!, "approved");
    await new Promise<void>((resolve) => hung.push(resolve));
  };
  const w = worker().on("t", async (_, steps) => {
    const timeout = how === "timed_out" ? { seconds: 1 } : undefined;
    return (await steps.wait("vote", Wait.quorum(1, ["ann", "ben"], { notify, timeout }))).how;
  });
  await e.start(w);
  const run = await e.client.submit("t");
  await until(async () => expect((await run.status()).public_state).toBe("completed"));
  expect([await run.result(), hung.length]).toEqual([how, 1]);
  hung[0]!();
});

test.for(cases)("the votes of $keys survive a deploy that adds an earlier wait", async ({ keys }) => {
  const e = await engine();
  const sent: Waitpoint[][] = [];
  const voting = (isNewCode: boolean) =>
    worker({ url: e.url }).on("t", async (_, steps, ctx) => {
      if (isNewCode) await steps.wait("added", Wait.approval());
      const hang = () => new Promise((_, reject) => ctx.signal.addEventListener("abort", reject));
      const notify = (waitpoints: Waitpoint[]) => sent.push(waitpoints) > 1 || hang();
      const { signals } = await steps.wait("vote", Wait.quorum(keys.length, keys, { notify }));
      return signals.map((signal) => signal.key);
    });
  const old = voting(false);
  await old.start();
  const run = await e.client.submit("t");
  await until(() => expect(sent).toHaveLength(1));
  for (const key of keys.slice(0, -1)) await run.approve(key, { by: key });
  await old.stop({ grace: { seconds: 0 } });

  await voting(true).start();
  await until(async () => expect((await run.status()).public_state).toBe("suspended"));
  await e.client.signal(sent[0]!.at(-1)!, "approved");
  await run.approve("added");
  await until(async () => expect((await run.status()).public_state).toBe("completed"));
  expect([await run.result(), sent[1]]).toEqual([keys, sent[0]]);
});
