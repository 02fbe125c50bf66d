// One client for all requests in workerd, the runtime of Cloudflare Workers.
import { writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { build } from "esbuild";
import { actor, method } from "leasehold";
import { describe, expect, test } from "vitest";
import { engine, folder, proxy, root, signal, start, times, worker } from "../test/rig.js";

const workerd = createRequire(import.meta.url)("workerd") as { default: string; compatibilityDate: string };

const Log = actor("log", { state: { seen: [] as number[] }, methods: { add: method<number, number>() } });

const range = (length: number) => Array.from({ length }, (_, at) => at);

/** Serves `workerd-app.js`, and returns a function that sends it one request. */
async function startWorkerd(url: string, date: string, flags: string[]) {
  const cwd = folder();
  const entryPoints = [join(root, "interop/workerd-app.js")];
  await build({ entryPoints, bundle: true, format: "esm", outfile: join(cwd, "app.js") });
  const config = `using Workerd = import "/workerd/workerd.capnp";
    const config :Workerd.Config = (
      services = [
        (name = "app", worker = (
          modules = [(name = "app.js", esModule = embed "app.js")],
          compatibilityDate = "${date}",
          compatibilityFlags = ${JSON.stringify(flags)},
          bindings = [(name = "url", text = "${url}")],
          globalOutbound = "server",
        )),
        (name = "server", external = (address = "${new URL(url).host}", http = ())),
      ],
      sockets = [(name = "http", address = "127.0.0.1:0", http = (), service = "app")],
    );`;
  writeFileSync(join(cwd, "config.capnp"), config);

  const server = start(workerd.default, ["serve", "config.capnp", "--verbose", "--control-fd=1"], {}, cwd);
  const { port } = JSON.parse(await server.line()) as { port: number };
  return async (call: string, n: number) => {
    const response = await fetch(`http://127.0.0.1:${port}/${call}?n=${n}`);
    expect(response.status, `${call}: ${server.stderr.slice(0, 1000)}`).toBe(200);
    return response.json();
  };
}

describe.for([
  { date: "2024-11-11", flags: [] },
  { date: "2025-10-01", flags: ["nodejs_compat"] },
  { date: workerd.compatibilityDate, flags: [] },
])("with the compatibility date $date and the flags $flags", ({ date, flags }) => {
  async function rig(intercept: Parameters<typeof proxy>[1] = () => false) {
    const e = await engine();
    const request = await startWorkerd(await proxy(e.url, intercept), date, flags);
    const handlers = worker()
      .on("echo", (n) => n)
      .actor(Log, {
        add(me, n) {
          me.state.seen.push(n);
          return n;
        },
      });
    return { e, request, handlers };
  }

  test("40 concurrent requests and a later one succeed with one key", async () => {
    const { request } = await rig();
    const executions = {
      afterSharedPromise: 41,
      tell: 41,
      ordered: 41,
      encrypted: 41,
      idempotent: 1,
      debounced: 1,
      submit: 41,
      submits: 41 * 16,
    };
    for (const [call, count] of Object.entries(executions)) {
      const ids = await times(40, (n) => request(call, n));
      ids.push(await request(call, 40));
      expect(new Set(ids.flat()).size, call).toBe(count);
    }
  });

  test("each request gets its own result", async () => {
    const { e, request, handlers } = await rig();
    await e.start(handlers);
    for (const call of ["ask", "result"]) expect(await times(40, (n) => request(call, n))).toEqual(range(40));
  });

  test("each request retries its own 429", async () => {
    const refused = new Set<string>();
    const { request } = await rig(
      (_, response, body) => !refused.has(body) && refused.add(body) && response.writeHead(429).end(),
    );
    for (const call of ["submit", "ordered", "tell"]) {
      expect(new Set(await times(40, (n) => request(call, n))).size).toBe(40);
    }
    expect(refused.size).toBe(120);
  });

  test("requests that end with an open call block neither their key nor the submit window", async () => {
    let arrival: ReturnType<typeof signal<void>> | undefined;
    const { request } = await rig(async ({ url }, response) => {
      if (url === "/arrival") {
        await arrival;
        return response.end();
      }
      arrival?.resolve();
      return arrival !== undefined;
    });
    for (const call of ["tell", "ordered", "submits", ...Array<string>(8).fill("submit")]) {
      arrival = signal();
      await request(`${call}/abandon`, 0);

      arrival = undefined;
      await request(call, 1);
    }
  });

  test("later calls do not overtake a call that is retried", async () => {
    let refusals = 3;
    const { e, request, handlers } = await rig((_, response) => refusals-- > 0 && response.writeHead(429).end());
    await request("staggeredTells", 10);

    await e.start(handlers);
    await request("ask", 10);
    expect(await e.client.actor(Log, "key").state()).toEqual({ seen: range(11) });
  });

  test("calls that start together are batched and keep their order", async () => {
    let batches = 0;
    const { e, request, handlers } = await rig(() => void batches++);
    await request("tells", 150);
    expect(batches).toBe(2);

    await e.start(handlers);
    await request("ask", 150);
    expect(await e.client.actor(Log, "key").state()).toEqual({ seen: range(151) });
  });
});
