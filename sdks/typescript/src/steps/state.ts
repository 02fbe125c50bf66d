// The state of one run: its journal, the entries that are not stored yet, and what its branches wait for.
import type { Wire } from "../api/types.js";
import { type Encoded, fitted } from "../core/codec.js";
import { deferred } from "../core/time.js";
import type { Lease } from "../worker/lease.js";
import type { Outcome } from "../worker/outcome.js";
import { Rejections } from "../worker/rejections.js";
import type { Entry, Journal } from "./journal.js";

/** An entry that is to be written. */
export type NewEntry = Omit<Wire["NewEntry"], "value" | "value_base64"> & { value?: Encoded };

/** What can end a wait: a sleep, the backoff of an error, a child, or a message of the topic `name`. */
export type Source = { kind: "sleep" | "error" | "spawn" | "message"; name: string };

/** The reason why a branch cannot go on. */
export type Need =
  /** Its own entry must become durable. */
  | { need: "write"; name: string }
  | { need: "any"; sources: Source[] }
  /** All these children must end. `name` is the first open one. */
  | { need: "all"; sources: Source[]; name: string }
  /** It wants to suspend the execution, and must be the only wait. */
  | { need: "suspension"; step: string }
  /** It looks again at every change. */
  | { need: "turn" };

export interface Waiter {
  need: Need;
  retry(): void;
}

/** The way in which a run ends, once its bodies have ended and its entries are stored. */
export type Stop =
  Outcome | { type: "misuse"; reason: string } | { type: "restart"; value: Encoded } | { type: "rerun" };

/** A running body. `abandon` is called if it can never end. */
export interface Body {
  readonly state: State;
  abandon?: () => void;
}

export function refusalEntry(lease: Lease, name: string, reason: string): NewEntry {
  lease.log.warn(`The step ${JSON.stringify(name)} cannot be stored, and fails: ${reason}`);
  return { kind: "error", name, reason: fitted(reason, 4096), category: "step_refused" };
}

export class State {
  /** The names that this run has used. */
  readonly named = new Set<string>();
  /** The messages that this run has chosen. */
  readonly taking = new Set<number>();
  readonly bodies = new Set<Body>();
  readonly rejections: Rejections;
  queue: NewEntry[] = [];
  /** The number of queued entries that are sent one by one, to find the one that the server refuses. */
  suspects = 0;
  /** The failed steps that the handler has seen since it last called a step. */
  failed: string[] = [];
  /** True during a call that may end the lease. No step moves then. */
  isFrozen = false;
  /** True from a raised failure to the next turn. No body begins then, since the failure may end the handler. */
  isRaising = false;
  /** True if the step that needs a suspension may begin it. */
  maySuspend = false;
  /** Once this is set, no step returns or begins. */
  stop?: Stop;
  /** The waiters by the name whose change wakes them. Every change wakes those under "". */
  readonly #waiters = new Map<string, Set<Waiter>>();
  /** Of the waiters that the handler awaits: those that need a write, and those that need the outside. */
  readonly #writers = new Set<Waiter>();
  readonly #waits = new Set<Waiter>();
  #change = deferred();

  constructor(
    readonly lease: Lease,
    readonly journal: Journal,
    /** For tests: the handler runs anew after each body. */
    readonly reruns: boolean,
  ) {
    this.rejections = new Rejections(lease);
  }

  /** True if a branch awaits something that this run cannot bring about. */
  get isWaiting(): boolean {
    return this.#waits.size > 0 && !this.stop;
  }

  /** True if the run can only wait. */
  get isIdle(): boolean {
    return this.isWaiting && this.#writers.size === 0 && this.bodies.size === 0;
  }

  get isMisused(): boolean {
    return this.stop?.type === "misuse";
  }

  get needs(): Need[] {
    return [...this.#waiters.values()].flatMap((waiters) => Array.from(waiters, ({ need }) => need));
  }

  /** Resolves at the next change. */
  changed(): Promise<void> {
    return (this.#change = deferred()).promise;
  }

  touch(): void {
    this.#change.resolve();
  }

  /** Ends the run. The first cause counts. */
  end(stop: Stop): void {
    this.stop ??= stop;
    this.touch();
  }

  push(entry: NewEntry): void {
    this.queue.push(entry);
    this.touch();
  }

  learn(entries: Entry[]): void {
    for (const name of this.journal.extend(entries)) this.wake(name);
    this.wake("");
  }

  beginBody(): Body {
    const body = { state: this };
    this.bodies.add(body);
    return body;
  }

  endBody(body: Body): void {
    if (this.bodies.delete(body) && this.bodies.size === 0) this.wake("");
    this.touch();
  }

  block(waiter: Waiter, isAwaited: boolean): void {
    const { need } = waiter;
    const lone = need.need === "any" && need.sources.length === 1 ? need.sources[0] : undefined;
    const name = "name" in need ? need.name : lone && lone.kind !== "message" ? lone.name : "";
    this.#waiters.set(name, (this.#waiters.get(name) ?? new Set<Waiter>()).add(waiter));
    if (isAwaited && need.need !== "turn") (need.need === "write" ? this.#writers : this.#waits).add(waiter);
    this.touch();
  }

  wake(name: string): void {
    const waiters = this.#waiters.get(name) ?? [];
    this.#waiters.delete(name);
    for (const waiter of waiters) {
      this.#writers.delete(waiter);
      this.#waits.delete(waiter);
      waiter.retry();
    }
  }
}
