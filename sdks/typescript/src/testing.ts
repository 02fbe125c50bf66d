// The package `leasehold/testing`: a real server for one test, whose clock skips time.
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";
import type { Actor, Address, AnyActor } from "./actors/actor.js";
import type { MethodHandlers } from "./actors/me.js";
import { dump } from "./actors/state.js";
import { jsonOf } from "./api/connection.js";
import { findBinary, unusable } from "./binary.js";
import { Client, link } from "./client/client.js";
import type { Codec } from "./codec/envelope.js";
import { LeaseholdError, StillRunning } from "./core/errors.js";
import type { Task } from "./core/task.js";
import { deferred, type Duration, optional, timeOf, within } from "./core/time.js";
import { performance } from "./core/timers.js";
import type { Deployment, Handler, HandlerOf } from "./worker/handle.js";
import { methodRegistration } from "./worker/method.js";
import { Pool } from "./worker/pool.js";
import { plan, registration, type Worker } from "./worker/worker.js";

/** The options of `startEngine`. */
export interface EngineOptions {
  /** The time at which its clock starts. The default is now. */
  now?: Date;
  /** A SQLite file in place of memory, as `within` needs. */
  db?: string;
  /** The codec of its client. */
  codec?: Codec;
}

/** The server's response to a request to skip time. */
interface Advanced {
  outcome: "reached" | "ended" | "stuck" | "busy" | "limit";
  now_ms: number;
  message: string;
}

/** The real time that handlers have before a skip gives up. */
const PATIENCE_MS = 60_000;

/**
 * Starts `leasehold dev --test` on a free port. It ends with `stop`, with `await using`, or with this process.
 *
 * It works in any test runner. Without `await using`, call `engine.stop()`. Fake timers do not affect the SDK, but
 * outside Jest you must import the SDK before you turn them on. A test fails immediately if a handler misuses steps, or
 * a failed message pauses a mailbox.
 */
export async function startEngine({ now, db, codec }: EngineOptions = {}): Promise<Engine> {
  const binary = findBinary();
  const flags = [...(now ? ["--now-ms", String(now.getTime())] : []), ...(db ? [`--db=${db}`] : [])];
  const server = spawn(binary, ["dev", "--test", ...flags]);

  const ready = deferred<string>();
  let log = "";
  const collect = (chunk: Buffer) => void (log += chunk.toString());
  server.stderr.on("data", collect);
  server.on("error", (error) => ready.reject(unusable(binary, error)));
  server.on("close", () => ready.reject(new LeaseholdError(`The server ${binary} failed to start: ${log.trim()}`)));

  createInterface(server.stdout).once("line", ready.resolve);
  const { url } = JSON.parse(await ready.promise) as { url: string };
  // The server's lines about failed executions are dropped, because the worker logs those itself.
  const forward = (line: string) => line.includes("failure_log") || console.error(line);
  createInterface(server.stderr.off("data", collect)).on("line", forward);
  return new Engine(server, url, codec);
}

/** A test's own server, on a clock that skips. The application's clients reach it at `url`. */
class Engine implements AsyncDisposable {
  /** Its `result` and `wait` skip time until the execution has ended. */
  readonly client: Client;
  readonly #server: ChildProcess;
  readonly #pools: Pool[] = [];
  readonly #stubs: Deployment["handlers"] = new Map();
  /** The ids of the failed messages that have paused their mailbox, and have been reported. */
  readonly #poisons = new Set<string>();
  /** Rejects when a handler misuses steps, which ends any wait of the test. Once thrown, it is replaced. */
  #misuse = deferred<never>();
  /** A misuse that no call has thrown yet. */
  #unseen?: Error;

  constructor(
    server: ChildProcess,
    readonly url: string,
    codec?: Codec,
  ) {
    this.#server = server;
    this.client = new Client({ url, token: "", codec });
    this.client[link].skip = (id, timeoutMs) => this.#finish(id, timeoutMs);
    void optional(this.#misuse.promise);
  }

  /** Starts a worker on this server. With `rerun`, a handler runs anew after each step, and a pure method twice. */
  async start(worker: Worker, { rerun = false } = {}): Promise<void> {
    const onMisuse = (reason: string) =>
      this.#misuse.reject((this.#unseen = new LeaseholdError(`Misuse of steps: ${reason}`)));
    const pool = new Pool({
      ...worker[plan],
      connection: { url: this.url, token: "" },
      handlers: new Map([...worker[plan].handlers, ...this.#stubs]),
      testing: { rerun, onMisuse },
    });
    this.#pools.push(pool);
    await pool.start();
  }

  /** Replaces or adds the handler of a task, or some methods of an actor, in all workers of this engine. */
  stub<In, Out>(task: Task<In, Out, unknown> | string, handler: HandlerOf<In, Out>): void;
  stub<State, M>(actor: Actor<State, M>, handlers: NoInfer<Partial<MethodHandlers<State, M>>>): void;
  stub(target: Task | AnyActor | string, code: object): void {
    const stubs =
      typeof target === "object" && "tasks" in target
        ? Object.keys(code).map((name) => methodRegistration(target, name, code))
        : [registration(target, code as Handler<unknown, unknown>)];
    for (const handlers of [this.#stubs, ...this.#pools.map((pool) => pool.plan.handlers)]) {
      for (const stub of stubs) handlers.set(stub.task.kind, stub);
    }
  }

  /** Stores the state of an actor. Plain JSON with a lower `schema` tests a migration. */
  setState<State>(address: Address<State, unknown>, state: NoInfer<Partial<State>>): Promise<void>;
  setState(address: Address<unknown, unknown>, state: object, options: { schema: number }): Promise<void>;
  async setState({ actor, key }: Address<unknown, unknown>, state: object, { schema } = { schema: actor.schema }) {
    const place = { name: actor.name, key };
    const { version = null } = await this.client.call("read_actor", place);
    await this.client.call("put_actor", {
      ...place,
      state: JSON.parse(dump(state)),
      schema,
      if_version: version,
      force: true,
    });
  }

  /** Lets a time pass, or goes to a time, and returns once all that was due has happened. */
  async advance(when: Duration | Date = { seconds: 0 }): Promise<void> {
    const settled = await this.#advance({}, PATIENCE_MS);
    const to_ms = await timeOf(when, "advance", () => Promise.resolve(settled.now_ms));
    const { outcome, message } = settled.outcome === "busy" ? settled : await this.#advance({ to_ms }, PATIENCE_MS);
    if (outcome !== "reached") throw new StillRunning(message);
  }

  /** Returns the server's time, which `advance` moves. */
  async now(): Promise<Date> {
    return new Date(await this.client[link].connection.now());
  }

  /** Stops the workers and the server. It throws if a misuse of steps or a paused mailbox has not been reported yet. */
  async stop(): Promise<void> {
    const server = this.#server;
    await this.#checkPoison().catch((error: Error) => (this.#unseen ??= error));
    await Promise.all(this.#pools.splice(0).map((pool) => pool.stop(0, true)));
    if (server.exitCode === null && server.signalCode === null) {
      server.stdin?.end();
      if (!(await within(10_000, once(server, "exit")))) server.kill("SIGKILL");
    }
    const unseen = this.#unseen;
    this.#unseen = undefined;
    if (unseen) throw unseen;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  /**
   * Throws once for each message that has paused its mailbox. If nothing waits for that message, the test would miss
   * it.
   */
  async #checkPoison(): Promise<void> {
    if (!this.#pools.some((pool) => pool.hasMetMailboxes)) return;
    for (const { name, key, paused } of (await this.client.call("list_actors", { stuck: true, namespace: undefined }))
      .items) {
      if (!paused?.poison || this.#poisons.has(paused.poison)) continue;
      this.#poisons.add(paused.poison);
      const reason = (await this.client.execution(paused.poison).status()).failure_reason ?? "the message expired";
      throw new LeaseholdError(`${paused.poison} has paused the mailbox ${name}/${key}: ${reason}`);
    }
  }

  /** Skips time until an execution has ended. Otherwise it throws with the server's explanation. */
  async #finish(id: string, timeoutMs = PATIENCE_MS): Promise<void> {
    const { outcome, message } = await this.#advance({ until: id }, timeoutMs);
    if (outcome === "ended") return;
    const { summary, blockers } = await this.client.execution(id).explain();
    throw new StillRunning([message, summary, ...blockers.map(({ detail }) => `- ${detail}`)].join("\n"));
  }

  /** Repeats the request while handlers are busy. A misuse or a failed worker ends it at once. */
  async #advance(goal: { to_ms?: number; until?: string }, timeoutMs: number): Promise<Advanced> {
    const until = performance.now() + timeoutMs;
    const hangUp = new AbortController();
    const failures = this.#pools.map((pool) => pool.done.then(() => this.#misuse.promise));
    try {
      for (;;) {
        const waitMs = Math.ceil(Math.max(0, Math.min(10_000, until - performance.now())));
        const lanes = [...new Set(this.#pools.flatMap((pool) => pool.offer.lanes))];
        const body = JSON.stringify({ ...goal, lanes, wait_ms: waitMs });
        const call = { method: "POST", path: "/v1/test/advance", body, waitMs, signal: hangUp.signal };
        const sent = this.client[link].connection.send(call, jsonOf<Advanced>);
        const answer = await Promise.race([this.#misuse.promise, ...failures, sent]);
        await this.#checkPoison();
        if (answer.outcome !== "busy" || performance.now() >= until) return answer;
      }
    } catch (error) {
      if (this.#unseen) {
        this.#misuse = deferred<never>();
        void optional(this.#misuse.promise);
      }
      this.#unseen = undefined;
      throw error;
    } finally {
      hangUp.abort();
    }
  }
}

export type { Engine };
