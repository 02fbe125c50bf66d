// Describes one running body of a step, and lets the code inside it find that description. The SDK uses it to refuse a
// step inside a step, to give `ctx.signal` the step's signal, and to label output with its step.
import { asyncScope } from "../core/scope.js";
import type { Output } from "../worker/frames.js";
import type { RunState } from "./state.js";
import type { RunningStep } from "./tries.js";

/** A running body. `abandon` is called if it can never end, because it has called a step. */
export interface Body {
  readonly state: RunState;
  /**
   * True if its result must be stored: it has an undo or a transaction, or it reverses a step. After a cancel or a
   * timeout, it gets the worker's grace period before its signal aborts.
   */
  readonly isShielded: boolean;
  step?: RunningStep;
  /** Set if it has a time limit. */
  signal?: AbortSignal;
  /** True if it has returned without knowing of a request to stop. Its output may still be on its way to the server. */
  hasFinished?: boolean;
  abandon?: () => void;
  /** Tracks what it has written to the execution's output stream. */
  output?: Output;
}

/** Returns the signal that asks a body to stop. */
export function signalOf({ signal, isShielded, state: { lease } }: Body): AbortSignal {
  return signal ?? (isShielded ? lease.shield : lease.signal);
}

const storage = asyncScope<Body>("body");

/** Runs the code of a body, so that a step that it calls is noticed. */
export function inBody<T>(body: Body, work: () => T): T {
  return storage.run(body, work);
}

export const currentBody = (): Body | undefined => storage.get();
