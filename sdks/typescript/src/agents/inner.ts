// The calls of an agent that runs in the body of a step. They cannot be steps, because a body cannot wait.
import { sizeOf } from "../core/codec.js";
import { INNER } from "../steps/journal.js";
import { VALUE_BYTES_MAX } from "../steps/plan.js";
import { type Step, stepKey } from "../steps/run.js";
import type { State } from "../steps/state.js";
import { asStep, currentStep } from "../worker/current.js";
import { digest, labelOf, Names } from "./names.js";

/** The names that all agents have used in one try of a step. */
const names = new WeakMap<Step, Names>();

const tools = new WeakSet<Step>();

/** Marks the running step as a tool's. Another body may fail in order to get new responses, so it keeps none. */
export function noteTool(): void {
  const step = currentStep();
  if (step) tools.add(step);
}

export class Inner {
  readonly #names: Names;
  readonly #run: string;

  /** `identity` tells this run from others in the same step. */
  constructor(
    private readonly state: State,
    readonly outer: Step,
    identity: string,
  ) {
    this.#names = names.get(outer) ?? new Names();
    names.set(outer, this.#names);
    this.#run = this.#names.take(digest(identity));
  }

  /** Gives a tool a key of its own. It depends on the arguments, because a model that is asked again may differ. */
  keyed<T>(tool: string, argumentsText: string, work: () => Promise<T>): Promise<T> {
    const { outer } = this;
    const name = `${outer.name}/${this.#names.take(`${tool}/${digest(argumentsText)}`)}`;
    const key = () => stepKey(outer.key(), 0, 0, name);
    return asStep({ name, key, retryCount: outer.retryCount, signal: outer.signal }, work);
  }

  /** Queues the result of a call for the journal, where the next try of the outer tool finds it. */
  async run<T>(label: string, body: () => Promise<T>): Promise<T> {
    const { state, outer } = this;
    if (!tools.has(outer)) return body();
    const name = `${INNER}${labelOf(`${outer.name}/${label}`)}/${digest(`${outer.key()}\n${this.#run}\n${label}`)}`;
    const stored = state.journal.steps.get(name);
    if (stored?.kind === "result") return JSON.parse(stored.value as string) as T;
    const result = await body();
    const value = JSON.stringify(result ?? null);
    // A call that was asked to stop may have returned early.
    if (!outer.signal.aborted && state.lease.codec.size(sizeOf(value)) <= VALUE_BYTES_MAX) {
      state.push({ kind: "result", name, value });
    }
    return result;
  }
}
