// The client in an edge runtime, and beside a second copy of the package. `interop` tests the real workerd.
import { join } from "node:path";
import { runInNewContext, runInThisContext } from "node:vm";
import { build } from "esbuild";
import * as leasehold from "leasehold";
import { expect, test } from "vitest";
import { engine, proxy, root, signal, times, until, worker } from "./rig.js";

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
  const timers = { performance, setTimeout, clearTimeout, setImmediate };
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

test.for(["EdgeRuntime", "WebSocketPair"])("with the global %s, no call waits for an earlier request", async (name) => {
  const e = await engine();
  const release = signal();
  let held = 0;
  const url = await proxy(e.url, async (_incoming, _response, body) => {
    if (!body.includes("slow")) return;
    held++;
    await release;
  });
  const client = new (loadWith({ [name]: {} }).Client)({ url });
  const send = (text: string) =>
    Promise.all([client.submit("echo", text, { orderedBy: "key" }), client.actor("log", "key").tell("add", text)]);

  const slow = send("slow");
  await until(() => expect(held).toBe(2));
  expect(await Promise.race([slow, send("fast").then(() => "fast")])).toBe("fast");
  release.resolve();
  await slow;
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

  await expect(handle.run()).rejects.toThrow("a client asks the method's own actor");
});

test("another copy knows that it runs inside a step", async () => {
  const e = await engine();
  const handlers = worker().on("check", (_, steps) =>
    steps.run("inner", (step) => [copy.currentStep() === step, copy.currentSteps() === undefined]),
  );
  await e.start(handlers);
  expect(await (await e.client.submit("check")).result()).toEqual([true, true]);
});
