// Finished work outlives an outage, a repeated poll recovers its tasks, and a surplus read comes back later.
import { once } from "node:events";
import { text } from "node:stream/consumers";
import { actor, Client, method, Permanent, Wait } from "leasehold";
import { expect, test } from "vitest";
import { mock, serve, signal, until, worker } from "./rig.js";

type Reply = [status: number, body: string];

const busy = (subject: string, retry_after_ms: number): Reply => [
  429,
  JSON.stringify({ error: "busy", code: "resource_exhausted", retry_after_ms, facts: { subject } }),
];

/** Starts a server, and a proxy before it that may alter requests and replies. Its client goes round the proxy. */
async function relay(
  answer: (path: string, body: string, pass: (body: string) => Promise<Reply>) => Reply | Promise<Reply>,
) {
  const server = await serve('kind = "memory"');
  const url = await mock((incoming, response) => {
    const pass = async (body: string): Promise<Reply> => {
      const headers = { "content-type": incoming.headers["content-type"]! };
      const reply = await fetch(server + incoming.url!, { method: incoming.method, headers, body: body || undefined });
      return [reply.status, await reply.text()];
    };
    text(incoming)
      .then((body) => answer(incoming.url!, body, pass))
      .then(([status, body]) => response.writeHead(status).end(body))
      .catch(() => response.destroy());
  });
  return { url, client: new Client({ url: server }) };
}

test.for<Reply>([[502, ""], busy("store", 50)])("finished work outlasts %i and its lease", async (fault) => {
  let isDown = false;
  const { url, client } = await relay((path, body, pass) => {
    const isSpared = path.endsWith("/suspension") || (fault[0] === 429 && path.endsWith("/frames"));
    // The longer lease stands for the server's grace.
    return isDown && !isSpared ? fault : pass(body.replace('"lease_ttl_ms":2000', '"lease_ttl_ms":600000'));
  });
  const outage = signal();
  const runs: string[] = [];
  const work = (name: string) => (runs.push(name), outage.then(() => name));
  const Cart = actor("cart", { state: {}, methods: { add: method<void, string>() } });
  const w = worker({ url, lease: { seconds: 2 } })
    .actor(Cart, { add: () => work("message") })
    .on("result", async (_, __, ctx) => (await ctx.emit(await work("result")), "result"))
    .on("failure", async () => Promise.reject(new Permanent(await work("failure"))))
    .on("wait", async (_, steps) => steps.wait(await work("wait"), Wait.operator()))
    .on("steps", async (_, steps, ctx) => {
      await Promise.all([
        steps.run("quiet", () => work("quiet")),
        steps.run("talk", () => work("talk").then(ctx.emit)),
      ]);
      return "steps";
    })
    .on("long", async (_, __, ctx) => {
      const isFirst = !runs.includes("long");
      runs.push("long");
      return isFirst ? once(ctx.signal, "abort").then(() => "half") : "long";
    });
  await w.start();
  const [waiting, failure, ...others] = await Promise.all(
    ["wait", "failure", "result", "steps", "long"].map((kind) => client.submit(kind)),
  );
  const message = client.actor(Cart, "a").add();
  await until(() => expect(runs).toHaveLength(7));
  isDown = true;
  outage.resolve();
  await until(() => expect(w.lines.filter((line) => line.includes("lease has expired"))).toHaveLength(6));
  expect(w.lines.join("\n")).toMatch(/\[long .* The handler is cancelled\./);
  expect(w.lines.join("\n")).toMatch(/\[result .* The outcome is kept until the server responds\./);
  isDown = false;
  await expect(failure!.result()).rejects.toThrow("failed: failure");
  await until(async () => expect((await waiting!.status()).public_state).toBe("suspended"));
  expect(await Promise.all([message, ...others.map((run) => run.result())])).toEqual([
    "message",
    "result",
    "steps",
    "long",
  ]);
  expect(runs.slice(7)).toEqual(["long"]);
});

test("work that cannot have noticed the expiry of its lease is still renewed, and runs once", async () => {
  let isDown = false;
  let renewals = "";
  const { url, client } = await relay((_, body, pass) => {
    if (isDown) return [502, ""];
    if (body.includes('"renew"')) renewals += body;
    // The longer lease stands for the server's grace.
    return pass(body.replace('"lease_ttl_ms":2000', '"lease_ttl_ms":600000'));
  });
  const end = signal();
  const runs: string[] = [];
  const work = (name: string) => (runs.push(name), end.then(() => name));
  const Cart = actor("cart", { state: {}, methods: { add: method<void, string>() } });
  const w = worker({ url, lease: { seconds: 2 } })
    .actor(Cart, { add: () => work("message") })
    .on("plain", (_) => work("plain"))
    .on("step", async (_, steps) => {
      await steps.run("before", () => 1);
      const name = await steps.run("during", () => work("step"), { timeout: { minutes: 10 } });
      return steps.run("after", () => name);
    })
    .on("reads", (_, __, ctx) => work("reads").then((name) => ctx.reason ?? name))
    .on("body", (_, steps) => steps.run("a", (step) => work("body").then((name) => step.signal.aborted || name)))
    .on("emits", async (_, __, ctx) => (await ctx.emit(await work("emits")).catch(() => "half")) ?? "emits");
  await w.start();
  const kinds = ["plain", "step", "reads", "body", "emits"];
  const all = await Promise.all([...kinds.map((kind) => client.submit(kind)), client.actor(Cart, "a").submit.add()]);
  await until(() => expect(runs).toHaveLength(6));

  isDown = true;
  await until(() => expect(w.lines.filter((line) => line.includes("lease has expired"))).toHaveLength(6));
  renewals = "";
  isDown = false;
  await until(() => expect(renewals).toContain(all[0].id));

  end.resolve();
  expect(await Promise.all(all.map((run) => run.result()))).toEqual([...kinds, "message"]);
  expect(runs.slice(6).sort()).toEqual(["body", "emits", "reads"]);
});

test.for([1, 2])("a handler that returns after its time limit is not completed, %i at once", async (count) => {
  let renewals = 0;
  const { url, client } = await relay(async (path, body, pass) => {
    renewals += Number(path.endsWith("/renew")) + body.split('"renew":').length - 1;
    const [status, reply] = await pass(body);
    // The server stands for one that defers the timeout after an outage.
    return [status, reply.replaceAll('"terms":{', '"terms":{"attempt_timeout_at":1,')];
  });
  const together = signal();
  let started = 0;
  await worker({ url })
    .on("t", async () => {
      if (++started === count) together.resolve();
      await together;
    })
    .start();
  const runs = await Promise.all(Array.from({ length: count }, () => client.submit("t")));
  await until(() => expect(renewals).toBeGreaterThan(count));
  expect(started).toBe(count);
  for (const run of runs) {
    expect((await run.status()).public_state).toBe("active");
    await run.cancel();
  }
});

test("unreported outcomes stop the claims until they are stored", async () => {
  let runs = 0;
  let refusals = 0;
  const held = signal<number>();
  const { url, client } = await relay((_, body, pass) => {
    if (refusals > 12 || !body.includes('"completions":[[')) return pass(body);
    if (runs >= 4 && ++refusals > 12) held.resolve(runs);
    return [503, '{"error":"busy","code":"retry_exhausted"}'];
  });
  const all = await Promise.all(Array.from({ length: 8 }, () => client.submit("t")));
  await worker({ url, slots: 1 })
    .on("t", () => ++runs)
    .start();
  await Promise.all(all.map((run) => run.result()));
  expect([await held, runs]).toEqual([4, 8]);
});

test("a poll without an answer is repeated, and gets its task", async () => {
  let lost = "";
  const { url, client } = await relay(async (_, body, pass) => {
    const reply = await pass(body);
    if (lost || !reply[1].includes('"terms"')) return reply;
    lost = body;
    return [502, ""];
  });
  await worker({ url, lease: { minutes: 10 } })
    .on("t", () => "done")
    .start();
  expect(await (await client.submit("t")).result()).toBe("done");
  expect(lost).toMatch(/"706f6c6c-[-\w]{19}00000001"/);
});

test("a surplus read is sent again after the advised pause", async () => {
  const times: number[] = [];
  const url = await mock((_, response) => {
    const [status, body] =
      times.push(performance.now()) === 1 ? busy("read queue", 200) : [200, '{"server_time_ms":7}'];
    response.writeHead(status).end(body);
  });
  expect(await new Client({ url }).call("server_time_ms", {})).toEqual({ server_time_ms: 7 });
  expect(times[1]! - times[0]!).toBeGreaterThan(190);
});
