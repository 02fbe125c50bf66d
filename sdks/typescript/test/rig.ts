// Servers, processes and databases for the tests. Each ends with its test.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { createServer, type IncomingMessage, request, type RequestListener, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { performance } from "node:perf_hooks";
import { createInterface } from "node:readline";
import { text } from "node:stream/consumers";
import { fileURLToPath } from "node:url";
import { type Execution, Worker, type WorkerOptions } from "leasehold";
import { type EngineOptions, startEngine } from "leasehold/testing";
import pg from "pg";
import { expect, onTestFinished, vi } from "vitest";

export const root = fileURLToPath(new URL("..", import.meta.url));

export function required(name: string): string {
  const value = process.env[name];
  if (!value) throw new Error(`Set ${name}; \`cargo xtask sdks\` does`);
  return value;
}

export async function engine(options?: EngineOptions) {
  const started = await startEngine(options);
  onTestFinished(() => started.stop());
  return started;
}

/** A logger that writes into `lines`. */
export function recorder() {
  const lines: string[] = [];
  const log = (line: string) => void lines.push(line);
  return { lines, logger: { info: log, warn: log, error: log } };
}

/** A worker that logs into `lines`. */
export function worker(options?: WorkerOptions) {
  const { lines, logger } = recorder();
  const made = new Worker("test", { logger, ...options });
  onTestFinished(() => made.stop({ grace: { seconds: 0 } }));
  return Object.assign(made, { lines });
}

export function signal<T = void>() {
  let resolve!: (value: T) => void;
  return Object.assign(new Promise<T>((given) => (resolve = given)), { resolve });
}

/** Repeats a check until it holds. */
export const until = <T>(check: () => T | Promise<T>) => vi.waitFor(check, { timeout: 100_000, interval: 25 });

/** Waits until an execution waits for a fix, after at least `count` parks if it has steps. Returns the last reason. */
export function parked(run: Execution, count = 0): Promise<string | null | undefined> {
  return until(async () => {
    const { blockers } = await run.explain();
    expect(blockers.map(({ cause }) => cause).join()).toMatch(/step_misused|step_unstored/);
    const reasons = (await run.steps()).filter(({ category }) => category === "step_misused");
    expect(reasons.length).toBeGreaterThanOrEqual(count);
    return reasons.at(-1)?.reason;
  });
}

/** Stops the SDK's monotonic clock, which then moves only by `pass`. Timers still fire. */
export function clock() {
  let now = performance.now();
  Object.defineProperty(performance, "now", { value: () => now, configurable: true });
  onTestFinished(() => void Reflect.deleteProperty(performance, "now"));
  return { pass: (ms: number) => void (now += ms) };
}

export const times = <T>(length: number, work: (at: number) => Promise<T>) =>
  Promise.all(Array.from({ length }, (_, at) => work(at)));

export function folder(): string {
  const path = mkdtempSync(join(tmpdir(), "leasehold-"));
  onTestFinished(() => rmSync(path, { recursive: true }));
  return path;
}

export function start(program: string, args: string[], env: NodeJS.ProcessEnv = {}, cwd = root) {
  const child = spawn(program, args, { cwd, env: { PATH: process.env.PATH, ...env } });
  const lines = createInterface(child.stdout)[Symbol.asyncIterator]();
  const closed = once(child, "close").then(([code, signal]) => (code ?? signal) as number | string);
  const started = {
    child,
    closed,
    stderr: "",
    async line(): Promise<string> {
      const next = await lines.next();
      if (next.done) throw new Error(`${program} has ended with ${await closed}: ${started.stderr}`);
      return next.value;
    },
  };
  child.stderr.on("data", (chunk: Buffer) => (started.stderr += chunk.toString()));
  onTestFinished(async () => void (child.kill("SIGKILL"), await closed));
  return started;
}

export const node = (args: string[], env?: NodeJS.ProcessEnv, cwd?: string) => start(process.execPath, args, env, cwd);

/** Starts `leasehold serve` on a free port, and returns its address. */
export async function serve(store: string, http = ""): Promise<string> {
  const cwd = folder();
  writeFileSync(join(cwd, "cluster.toml"), `[store]\n${store}\n[http]\nlisten = "127.0.0.1:0"\n${http}\n`);
  const line = await start(required("LEASEHOLD_BINARY"), ["serve", "--json"], {}, cwd).line();
  return `http://${/127\.0\.0\.1:\d+/.exec(line)![0]}`;
}

export async function mock(listener: RequestListener): Promise<string> {
  const server = createServer(listener).listen(0, "127.0.0.1");
  onTestFinished(() => void server.close().closeAllConnections());
  await once(server, "listening");
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

/** Passes requests on to a server, except those for which `intercept` returns or resolves to a truthy value. */
export function proxy(
  url: string,
  intercept: (incoming: IncomingMessage, response: ServerResponse, body: string) => unknown,
) {
  return mock((incoming, response) => {
    const hangUp = () => response.destroy();
    const pass = async (body: string) => {
      if (await intercept(incoming, response, body)) return;
      const onward = request(url + incoming.url!, { method: incoming.method, headers: incoming.headers, agent: false });
      onward.on("response", (answer) => answer.pipe(response.writeHead(answer.statusCode!, answer.headers)));
      onward.on("error", hangUp).end(body);
      response.on("close", () => onward.destroy());
    };
    void text(incoming).then(pass, hangUp);
  });
}

/** Creates an empty database on PostgreSQL. */
export async function database() {
  const url = new URL(required("LEASEHOLD_TEST_POSTGRES"));
  const admin = new pg.Pool({ connectionString: url.href });
  const name = `typescript_${crypto.randomUUID().replaceAll("-", "")}`;
  await admin.query(`CREATE DATABASE ${name}`);
  url.pathname = name;
  const pool = new pg.Pool({ connectionString: url.href }).on("error", () => {});
  onTestFinished(async () => {
    await pool.end();
    await admin.query(`DROP DATABASE ${name} WITH (FORCE)`);
    await admin.end();
  });
  return { url: url.href, pool };
}
