// The client in an edge runtime, and beside a second copy of the package. `interop` tests the real workerd.
import { join } from "node:path";
import { runInNewContext, runInThisContext } from "node:vm";
import { build } from "esbuild";
import * as leasehold from "leasehold";
import { describe, expect, test } from "vitest";
import { engine, proxy, root, signal, times, worker } from "./rig.js";

const { outputFiles } = await build({
  entryPoints: [join(root, "dist/index.js")],
  bundle: true,
  write: false,
  globalName: "leasehold",
});
const bundle = `(() => { ${outputFiles[0]!.text}; return leasehold; })()`;
const copy = runInThisContext(bundle) as typeof leasehold;

/** Loads the package without Node. As in Next.js, `setImmediate` exists but throws. */
function loadWith(globals: object) {
  const setImmediate = () => {
    throw new Error("setImmediate is not supported");
  };
  const timers = { performance, setTimeout, clearTimeout, setInterval, clearInterval, setImmediate };
  const web = { fetch, crypto, URL, URLSearchParams, TextEncoder, TextDecoder, AbortController, AbortSignal };
  return runInNewContext(bundle, { ...timers, ...web, ...globals }) as typeof leasehold;
}

test.for([{ EdgeRuntime: "edge" }, {}])("submits are batched without setImmediate, given %j", async (globals) => {
  const e = await engine();
  let requests = 0;
  const client = new (loadWith(globals).Client)({ url: await proxy(e.url, () => void requests++) });

  const executions = await times(10, (n) => client.submit("echo", n));
  expect([new Set(executions.map(({ id }) => id)).size, requests]).toEqual([10, 1]);
});

const keyedCalls: Record<string, (client: leasehold.Client, key: string, text: string) => Promise<unknown>> = {
  idempotencyKey: (client, key, text) => client.submit("echo", text, { idempotencyKey: key }),
  orderedBy: (client, key, text) => client.submit("echo", text, { orderedBy: key }),
  actor: (client, key, text) => client.actor("log", key).tell("add", text),
};

describe.for(Object.entries(keyedCalls))("in an edge runtime, calls with one %s", ([, call]) => {
  /** Returns a client whose call with the text "first" stays open until `release` resolves. Time is simulated. */
  function rig(global = "WebSocketPair") {
    let now = 0;
    const timers = new Set<{ callback: () => void; dueAt: number; intervalMs?: number }>();
    const schedule = (callback: () => void, ms: number, intervalMs?: number) => {
      const timer = { callback, dueAt: now + ms, intervalMs };
      timers.add(timer);
      return timer;
    };
    const advance = async (ms: number, stepMs = 50) => {
      for (const end = now + ms; now < end;) {
        now += stepMs;
        for (const timer of [...timers].sort((a, b) => a.dueAt - b.dueAt)) {
          if (timer.dueAt > now || !timers.has(timer)) continue;
          if (timer.intervalMs) timer.dueAt = now + timer.intervalMs;
          else timers.delete(timer);
          timer.callback();
          await new Promise(setImmediate);
        }
        await new Promise(setImmediate);
      }
    };

    const sent: string[] = [];
    const release = signal<"respond" | "fail">();
    const fetch = async (_url: string, { body }: { body: string }) => {
      sent.push(/first|second|third/.exec(body)![0]);
      if (body.includes("first") && (await release) === "fail") throw new Error("connection lost");
      return Response.json({ Created: { id: "id" }, items: [{ execution_id: "id" }] });
    };
    const { Client } = loadWith({
      [global]: {},
      fetch,
      performance: { now: () => now },
      setTimeout: schedule,
      setInterval: (callback: () => void, ms: number) => schedule(callback, ms, ms),
      clearTimeout: timers.delete.bind(timers),
      clearInterval: timers.delete.bind(timers),
    });
    const client = new Client({ url: "http://127.0.0.1" });
    const outcomes: Record<string, string> = {};
    const start = (text: string, key = "key") => {
      call(client, key, text).then(
        () => (outcomes[text] = "ok"),
        (error: Error) => (outcomes[text] = error.name),
      );
      return advance(50);
    };
    return { start, advance, timers, sent, release, outcomes };
  }

  test("keep their order behind a slow call and through a blocked event loop", async () => {
    const { start, advance, timers, sent, release } = rig();
    for (const text of ["first", "second", "third"]) await start(text);
    await advance(4000);
    await advance(4000, 4000);
    expect(sent).toEqual(["first"]);

    release.resolve("respond");
    await advance(500);
    expect(sent).toEqual(["first", "second", "third"]);
    expect(timers.size).toBe(0);
  });

  test("do not delay another key", async () => {
    const { start, sent } = rig();
    await start("first");
    await start("second", "other");
    expect(sent).toEqual(["first", "second"]);
  });

  test.for(["EdgeRuntime", "WebSocketPair"])("wait 2 seconds at most for cancelled requests (%s)", async (global) => {
    const { start, advance, timers, sent } = rig(global);
    for (const text of ["first", "second", "second", "second"]) await start(text);
    timers.clear();

    await start("third");
    await advance(2000);
    expect(sent).toEqual(["first", "third"]);
  });

  test("do not overtake a call whose outcome is unknown", async () => {
    const { start, advance, sent, release, outcomes } = rig();
    await start("first");
    await start("second");
    release.resolve("fail");
    await advance(120_000, 250);

    await start("third");
    await advance(500);
    expect(outcomes).toEqual({ first: "OutcomeUnknown", second: "Unreachable", third: "ok" });
    expect(sent).not.toContain("second");
  });
});

test("instanceof recognises the client errors of another copy, and tells them apart", () => {
  const names = ["Refused", "Unreachable", "OutcomeUnknown", "CodecError", "ExecutionFailed", "StillRunning"] as const;
  for (const name of names) {
    const error: unknown = Reflect.construct(copy[name], []);
    expect(names.filter((other) => error instanceof leasehold[other])).toEqual([name]);
    expect(error instanceof leasehold.LeaseholdError).toBe(true);
  }
});

test("codecUsage and schedule accept the client and the flow of another copy", async () => {
  const e = await engine();
  const client = new copy.Client({ url: e.url });
  expect(await leasehold.codecUsage(client)).toEqual(await copy.codecUsage(client));

  const flow = client.flow("report");
  flow.add("first", "echo");
  expect(leasehold.schedule("daily", flow, undefined, { every: { days: 1 } }).request.flow).toEqual(flow.request);
});

test("a method cannot ask its own actor through the client of another copy", async () => {
  const e = await engine();
  const Loop = leasehold.actor("loop", { state: {}, methods: { run: leasehold.method<void, void>() } });
  const handle = new copy.Client({ url: e.url }).actor(Loop, "key");
  await e.start(worker().actor(Loop, { run: () => handle.run() }));

  await expect(handle.run()).rejects.toThrow("asks its own actor through a client");
});

test("another copy knows that it runs inside a step", async () => {
  const e = await engine();
  const handlers = worker().on("check", (_, steps) =>
    steps.run("inner", (step) => [copy.currentStep() === step, copy.currentSteps() === undefined]),
  );
  await e.start(handlers);
  expect(await (await e.client.submit("check")).result()).toEqual([true, true]);
});
