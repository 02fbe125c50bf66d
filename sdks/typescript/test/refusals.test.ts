// Which refusals of a write fail a step, and which do not.
import { actor, child, Client, method, type StepFailed, Wait } from "leasehold";
import { expect, test } from "vitest";
import { engine, parked, proxy, serve, until, worker } from "./rig.js";

test("a child that the worker's key may not create fails its step, and such an undo parks", async () => {
  const token = "0123456789abcdef";
  const url = await serve('kind = "memory"', `token = "${token}"`);
  const key = await new Client({ url, token }).call("create_api_key", {
    name: "shop",
    role: "worker",
    namespace: "shop",
  });
  const effects: string[] = [];
  const w = worker({ url, token: key.secret, lanes: ["shop:w"] }).on("order", (lane, steps) => {
    if (effects.length > 2) throw new Error(`bodies repeat: ${effects.join()}`);
    const policy = { lane: lane as string };
    const branches = [
      steps.run("charge", () => effects.push("charge"), { undo: () => child("refund", null, policy) }),
      steps.call("mail", "mail", null, policy),
      steps.run("note", () => (effects.push("note"), "noted")),
    ];
    return Promise.all(branches.map((step) => step.catch((error: StepFailed) => `${error.category} ${error.reason}`)));
  });
  await w.start();
  for (const [namespace, lane, cause] of [
    [undefined, "shop:w", "namespace"],
    ["shop", "billing", "lane billing"],
  ]) {
    const run = await new Client({ url, token, namespace }).submit("order", lane, { lane: "shop:w" });
    expect(await parked(run)).toMatch(new RegExp(`"charge" has taken effect.*${cause}`));
    const outcomes = (await run.steps()).flatMap(({ name, category }) =>
      name ? [`${name} ${category ?? "done"}`] : [],
    );
    expect([outcomes.sort(), effects.splice(0)]).toEqual([
      ["mail step_refused", "note done"],
      ["charge", "note"],
    ]);
  }
});

test.for([1, 1000])("a refused frame among %i fails its step without a retry, and no later step", async (count) => {
  const e = await engine();
  let bodies = 0;
  const w = worker().on("talk", async (_, steps, ctx) => {
    const say = steps.run("say", async () => {
      bodies++;
      for (let at = 0; at < count; at++) await ctx.emit(at, { mode: "loud" as never });
    });
    return [await say.catch((error: StepFailed) => error.category), await steps.run("next", () => bodies)];
  });
  await e.start(w);
  expect(await (await e.client.submit("talk")).result()).toEqual(["step_refused", 1]);
});

test.for([
  { status: 504, code: "timeout", bodies: 1 },
  { status: 429, code: "resource_exhausted", bodies: 1 },
  { status: 401, code: "unauthorized", bodies: 3 },
  { status: 403, code: "read_only", bodies: 3 },
])("$code fails no step, at a frame, a result or a wait", async ({ status, code, bodies }) => {
  const e = await engine();
  const routes = new Set(["frames", "steps", "suspend"]);
  const envelope = JSON.stringify({ error: code, code, facts: { subject: "store" } });
  const url = await proxy(e.url, ({ url }, response) => {
    return routes.delete(url!.split("/").at(-1)!) && response.writeHead(status).end(envelope);
  });
  let count = 0;
  const w = worker().on("talk", async (_, steps, ctx) => {
    await steps.run("say", () => ctx.emit(++count), { retries: 0 });
    await steps.wait("vote", Wait.approval({ timeout: { hours: 1 } }));
  });
  await Object.assign(e, { url }).start(w);
  const run = await e.client.submit("talk");
  await run.result();
  const errors = (await run.steps()).filter(({ kind }) => kind === "error");
  expect([errors, count, routes.size]).toEqual([[], bodies, 0]);
});

test("an approval has its subject", async () => {
  const e = await engine();
  const w = worker({ url: e.url }).on("t", (subject, steps) => steps.wait("vote", Wait.approval({ subject })));
  await w.start();
  for (const [subject, shown] of [
    [{ cents: 5 }, '{"cents":5}'],
    ["ü".repeat(3000), "ü".repeat(2048)],
  ]) {
    const run = await e.client.submit("t", subject);
    expect(await until(async () => (await run.explain()).approval!.subject)).toBe(shown);
  }
  expect(w.lines).toEqual([]);
});

test("a key that may not tell fails the message, and stores nothing", async () => {
  const root = "0123456789abcdef";
  const url = await serve('kind = "memory"', `token = "${root}"`);
  const { secret: token } = await new Client({ url, token: root }).call("create_api_key", {
    name: "shop",
    role: "worker",
    namespace: "shop",
  });
  const Cart = actor("shop:cart", { state: { count: 0 }, methods: { add: method<string>() } });
  await worker({ url, token })
    .actor(Cart, { add: (me, lane) => me.tell("mail", me.state.count++, { lane }) })
    .start();
  const cart = new Client({ url, token }).actor(Cart, "ann");
  await cart.add("shop:mail");
  await expect(cart.add("other:mail")).rejects.toThrow("cannot submit to the lane");
  expect(await cart.state()).toEqual({ count: 1 });
});
