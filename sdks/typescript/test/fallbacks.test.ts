// A wait only starts when it is awaited, so it can be the fallback for a step that was called after it.
import { Permanent, Wait } from "leasehold";
import { expect, test } from "vitest";
import { engine, until, worker } from "./rig.js";

const BUGS = ["before that wait", "after that wait", "without that wait"];

test.for(BUGS)("a replay keeps a caught failure if new code failed %s", async (bug) => {
  const e = await engine();
  const effects: string[] = [];
  let deployed: string | undefined;
  const card = () => {
    effects.push(effects.length === 0 ? "declined" : "charged");
    if (effects.length === 1) throw new Permanent("declined");
  };
  const w = worker().on("t", async (_, steps) => {
    if (deployed === "without that wait") return steps.run("card", card);
    const invoice = steps.wait("invoice", Wait.quorum(1, ["ann"], { notify: () => effects.push("invoice") }));
    try {
      await steps.run("card", card);
    } catch {
      if (deployed === "before that wait") throw new Permanent("a bug");
      await invoice;
      if (deployed === "after that wait") throw new Permanent("a bug");
    }
  });
  await e.start(w);
  const run = await e.client.submit("t");
  await until(async () => expect((await run.status()).public_state).toBe("suspended"));

  deployed = bug;
  await run.approve("ann", { by: "ann" });
  await expect(run.result()).rejects.toThrow(/a bug|declined/);

  // The replay must raise the stored failure, whatever follows it.
  deployed = "without that wait";
  await run.replay();
  await expect(run.result()).rejects.toThrow("declined");
  expect(effects).toEqual(["declined", "invoice"]);
});
