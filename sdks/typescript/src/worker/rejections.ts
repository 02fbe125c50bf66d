// Keeps an unhandled rejection within its run. Node would end the process, and with it all other runs.
//
// After an unhandled `StepFailed`, the run continues, because it may await that promise later. If it never does, the
// workflow cannot complete. Any other error is logged and fails the run, but steps that are already running finish and
// are stored. If the handler has already returned, the error is only logged.
//
// If you set `--unhandled-rejections` to a mode other than `throw`, the worker leaves all rejections to Node.
import type { AsyncLocalStorage } from "node:async_hooks";
import { messageOf, StepFailed } from "../core/errors.js";
import { builtin, env } from "../core/node.js";
import { setImmediate } from "../core/timers.js";
import type { Current } from "./current.js";
import type { Lease } from "./lease.js";

/** All copies of this package share one listener, so that none takes another's for the application's. */
const SHARED = Symbol.for("leasehold.rejections");

/** The rejections of one run that no code has awaited. */
export class Rejections {
  /** The handler's arguments. They share this storage, because a further one would slow down every promise. */
  current?: Current;
  readonly #failedSteps = new Map<object, unknown>();
  #fail?: (error: unknown) => void;
  #isClosed = false;

  constructor(private readonly lease: Lease) {}

  /** Returns the instance of the run whose code is calling, if any. */
  static ofCaller(): Rejections | undefined {
    return (globalThis as Record<symbol, AsyncLocalStorage<Rejections>>)[SHARED]?.getStore();
  }

  /** Runs a handler. `fail` gets each unhandled rejection of its code, except that of a step. */
  guard<T>(handler: () => T, fail: (error: unknown) => void): T {
    this.#fail = fail;
    return ((globalThis as Record<symbol, AsyncLocalStorage<Rejections>>)[SHARED] ??= listen()).run(this, handler);
  }

  /** Returns false for a rejection that is left to the application's own listener. */
  take(promise: object, error: unknown, hasListener: boolean): boolean {
    if (error instanceof StepFailed) {
      this.hold(promise, error);
      return true;
    }
    if (hasListener) return false;
    this.lease.log.error(
      `Unhandled promise rejection in the handler; await or catch the promise: ${messageOf(error)}`,
      error,
    );
    if (!this.#isClosed) this.#fail?.(error);
    return true;
  }

  /** Keeps the failure of a step, which the handler may still await. */
  hold(promise: object, error: unknown): void {
    this.#failedSteps.set(promise, error);
    if (this.#isClosed) this.close();
  }

  release(promise: object): void {
    this.#failedSteps.delete(promise);
  }

  /** The first step whose failure is still held. */
  get failedStep(): string | undefined {
    return [...this.#failedSteps.values()].find((error) => error instanceof StepFailed)?.step;
  }

  /** Logs the failures that are still held. A park does not call this, because the next run may await them. */
  close(): void {
    this.#isClosed = true;
    for (const error of this.#failedSteps.values()) {
      this.lease.log.warn(`The handler finished without awaiting a failed step: ${messageOf(error)}`);
    }
    this.#failedSteps.clear();
  }
}

/** The listeners stay after a worker's stop, because the promises of its runs may outlive it. */
function listen(): AsyncLocalStorage<Rejections> {
  const current = new (builtin("node:async_hooks").AsyncLocalStorage)<Rejections>();
  const flags = [env("NODE_OPTIONS"), ...process.execArgv].join(" ");
  if (/--unhandled[-_]rejections[= ]"?(warn|none|strict)/.test(flags)) return current;
  const owners = new WeakMap<object, Rejections>();
  const attach = () => process.prependListener("unhandledRejection", onRejection);
  function onRejection(error: unknown, promise: Promise<unknown>): void {
    const run = current.getStore();
    const hasListener = process.listenerCount("unhandledRejection") > 1;
    if (run?.take(promise, error, hasListener)) return void owners.set(promise, run);
    // This rejection is not a run's. Node and test runners ignore a rejection if another listener exists, so this
    // listener is removed for one turn, and the rejection is raised again if nobody else has seen it.
    process.off("unhandledRejection", onRejection);
    setImmediate(attach);
    if (!hasListener) void Promise.reject(error as Error);
  }
  attach().on("rejectionHandled", (promise) => {
    owners.get(promise)?.release(promise);
    if (owners.has(promise) || process.listenerCount("rejectionHandled") > 1) return;
    process.emitWarning("Promise rejection was handled asynchronously", "PromiseRejectionHandledWarning");
  });
  return current;
}
