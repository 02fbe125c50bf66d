// Starts the servers of a test on loopback. Each ends with its test.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { createServer, request } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as pause } from "node:timers/promises";
import { Client, Worker } from "../../sdks/typescript/dist/index.js";

export const ROOT_KEY = "the-root-key-of-a-test";

/** The longest wait for anything. Only a failing test reaches it. */
export const PATIENCE_MS = Number(process.env.PATIENCE_MS ?? 120_000);

/** Every clock starts here, so that no test depends on today's date. */
const START = Date.parse("2026-03-10T13:30:00Z");

/** Starts a program, and returns the first address that it prints and that matches. `spawned` gets its kill. */
export async function start(t, program, args, { cwd, env = {}, address = /http:\/\/[^\s"]+/, spawned } = {}) {
  const child = spawn(program, args, { cwd, env: { PATH: process.env.PATH, ...env } });
  const closed = once(child, "close");
  const kill = async () => void (child.kill("SIGKILL"), await closed);
  t.after(kill);
  spawned?.(kill);
  let log = "";
  return new Promise((resolve, reject) => {
    for (const output of [child.stdout, child.stderr]) {
      createInterface(output).on("line", (line) => {
        log += `${line}\n`;
        if (address.test(line)) resolve(address.exec(line)[0]);
      });
    }
    closed.then(() => reject(new Error(`${program} has ended:\n${log}`)), reject);
  });
}

export const leasehold = (t, args, options) => start(t, process.env.LEASEHOLD_BINARY, args, options);

/** Starts a server on the memory store, with the root key and a clock that skips. */
export async function server(t) {
  const args = ["dev", "--test", "--token", ROOT_KEY, "--now-ms", String(START)];
  const url = await leasehold(t, args, { address: /(?<="url":")[^"]+/ });
  return reached(t, url);
}

/** Starts a server on a SQLite file. After its `kill`, `restart` serves that file at the same address. */
export async function durableServer(t) {
  const folder = mkdtempSync(join(tmpdir(), "leasehold-store-"));
  let kill;
  t.after(() => kill().then(() => rmSync(folder, { recursive: true })));
  const store = { LEASEHOLD_STORE__PATH: join(folder, "store.db"), LEASEHOLD_HTTP__TOKEN: ROOT_KEY };
  const options = { address: /http:\/\/[\d.]+:\d+/, spawned: (it) => (kill = it) };
  const serveAt = (host) => leasehold(t, ["serve"], { ...options, env: { ...store, LEASEHOLD_HTTP__LISTEN: host } });
  const url = await serveAt("127.0.0.1:0");
  return { ...reached(t, url), kill: () => kill(), restart: () => serveAt(new URL(url).host) };
}

/** Returns the client and the workers of a server. */
function reached(t, url) {
  const client = new Client({ url, token: ROOT_KEY });
  const workers = [];
  const quiet = { info() {}, warn() {}, error() {} };
  t.after(() => Promise.all(workers.map((worker) => worker.stop({ grace: { seconds: 0 } }))));

  async function post(path, body) {
    const headers = { authorization: `Bearer ${ROOT_KEY}`, "content-type": "application/json" };
    const response = await fetch(url + path, { method: "POST", headers, body: JSON.stringify(body) });
    if (!response.ok) throw new Error(`${path}: ${await response.text()}`);
    return response.json();
  }

  return {
    url,
    client,
    post,
    worker(name, options) {
      workers.push(new Worker(name, { url, token: ROOT_KEY, logger: quiet, ...options }));
      return workers.at(-1);
    },
    /** Skips time once the lanes have no more work. */
    async advance(seconds, lanes) {
      let answer = await post("/v1/test/advance", { by_ms: seconds * 1000, lanes });
      while (answer.outcome === "busy") {
        const goal = answer.to_ms ? { to_ms: answer.to_ms } : { by_ms: seconds * 1000 };
        answer = await post("/v1/test/advance", { ...goal, lanes });
      }
    },
    key: async (name, role) => (await post("/v1/api-keys", { name, role })).secret,
  };
}

/** Serves a function, and returns the server with its `url`. */
export async function serve(t, listener) {
  const made = createServer(listener).listen(0, "127.0.0.1");
  t.after(() => void made.close().closeAllConnections());
  await once(made, "listening");
  return Object.assign(made, { url: `http://127.0.0.1:${made.address().port}` });
}

/** Responds with a module of the SDK for a path below `/sdk/`, and with an empty page for any other. */
export function sdkModule(path, response) {
  if (path.startsWith("/sdk/")) {
    const module = readFileSync(new URL(`../../sdks/typescript/dist/${path.slice(5)}`, import.meta.url));
    response.writeHead(200, { "content-type": "text/javascript" }).end(module);
  } else {
    response.writeHead(200, { "content-type": "text/html" }).end("<!doctype html><title>Shop</title><body>");
  }
}

/** Starts a proxy. While it is down it answers 502, as nginx does during a restart of the server behind it. */
export async function proxy(t, target) {
  const state = { isDown: false, refused: 0 };
  const front = await serve(t, (incoming, outgoing) => {
    if (state.isDown) {
      state.refused++;
      return outgoing.writeHead(502, { "content-type": "text/html" }).end("<h1>Bad Gateway</h1>");
    }
    const onward = request(target + incoming.url, { method: incoming.method, headers: incoming.headers }, (answer) => {
      outgoing.writeHead(answer.statusCode, answer.headers).flushHeaders();
      answer.on("error", () => outgoing.destroy()).pipe(outgoing);
    });
    outgoing.on("close", () => onward.destroy());
    incoming.pipe(onward.on("error", () => outgoing.destroy()));
  });
  const down = () => ((state.isDown = true), front.closeAllConnections());
  return Object.assign(state, { url: front.url, down, up: () => (state.isDown = false) });
}

/** Repeats a question until its answer is true. */
export async function until(what, isDone) {
  for (const end = performance.now() + PATIENCE_MS; !(await isDone()); await pause(50)) {
    if (performance.now() > end) throw new Error(`It never happened that ${what}`);
  }
}
