// A wait only starts when it is awaited, so it can be the fallback for a step that was called after it.
import { Permanent, Wait } from "leasehold";
import { expect, test } from "vitest";
import { engine, until, worker } from "./rig.js";

test.for(["before", "after"])("a replay keeps a caught failure if the handler failed %s that wait", async (when) => {
  const e = await engine();
  const effects: string[] = [];
  let hasBug = false;
  const card = () => {
    effects.push(effects.length === 0 ? "declined" : "charged");
    if (effects.length === 1) throw new Permanent("declined");
  };
  const w = worker().on("t", async (_, steps) => {
    const invoice = steps.wait("invoice", Wait.quorum(1, ["ann"], { notify: () => effects.push("invoice") }));
    try {
      await steps.run("card", card);
    } catch {
      if (hasBug && when === "before") throw new Permanent("a bug");
      await invoice;
      if (hasBug) throw new Permanent("a bug");
    }
  });
  await e.start(w);
  const run = await e.client.submit("t");
  await until(async () => expect((await run.status()).public_state).toBe("suspended"));

  hasBug = true;
  await run.approve("ann", { by: "ann" });
  await expect(run.result()).rejects.toThrow("a bug");

  hasBug = false;
  await run.replay();
  await run.result();
  expect(effects).toEqual(["declined", "invoice"]);
});
