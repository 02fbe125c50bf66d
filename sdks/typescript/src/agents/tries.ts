// Decides which changes to a context a try of a tool stores, and takes back those of a try that fails.
//
// Tools that run at once may share a context. A try surely owns what it changes before its first `await`. Nothing shows
// whose a later change is, and that of a good tool must not be lost. So the next tool that returns stores it, and it is
// taken back only if all of them fail.
import { nextTurn } from "../core/time.js";
import type { Step } from "../steps/run.js";
import type { State } from "../steps/state.js";
import { type Change, changesSince, holderOf, restore, type Snapshot, snapshot } from "./context.js";
import { type Copy, copyOf, editsSince, Patch, put } from "./copies.js";

/** What a tool's step stores about its context. */
export interface Changed {
  changes?: Change[];
  /** The ids of the changes of unfinished tools' inner agents that `changes` already has. */
  includes?: string[];
}

/** A context at one time. */
interface Moment {
  time: number;
  copy: Copy;
  snapshot: Snapshot;
}

let clock = 0;

const momentOf = (context: unknown): Moment => ({ time: ++clock, copy: copyOf(context), snapshot: snapshot(context) });

/** The tries that run, and those that have failed beside them. Several executions may share a context too. */
const open = new Set<Try>();

const byStep = new WeakMap<Step, Try>();

/** For each run, the changes of inner agents that its contexts have, by id. Those without a holder are there to stay. */
const made = new WeakMap<State, Map<string, { time: number; holder?: object }>>();

/** The context of one call of a tool, in one run of a handler. */
export class Tries {
  /** The start of the first try, if the tool has run. */
  first?: Moment;
  #last?: Try;

  /** A tool of an inner agent has the step in which that runs as `outer`. */
  constructor(
    readonly state: State,
    readonly context: unknown,
    readonly outer?: Step,
  ) {
    if (!made.has(state)) made.set(state, new Map());
  }

  /** Runs one try. Its `work` must call the tool before it awaits anything. */
  async run<T>(step: Step, work: () => Promise<T>): Promise<T & Changed> {
    this.abandon();
    // A tool that fails at once is then taken back before this one builds on its changes.
    if (this.context !== undefined && open.size > 0) await nextTurn();
    const start = momentOf(this.context);
    this.first ??= start;
    const own = (this.#last = new Try(this, step, start));
    const takeBack = this.outer ? undefined : this.state.activation?.lend(new Set(start.copy.keys()));
    try {
      const running = work();
      own.opening = new Patch(start.copy);
      const result = await running;
      return step.signal.aborted ? (result as T & Changed) : { ...result, ...own.succeed() };
    } finally {
      own.fail();
      takeBack?.();
    }
  }

  /** Takes back a try that has outlasted its time limit. */
  abandon(): void {
    this.#last?.fail();
  }

  /** Makes the stored changes of a tool that has not run. Returns those that it cannot make, with the reason. */
  repeat({ changes = [], includes = [] }: Changed): Change[] {
    const known = made.get(this.state)!;
    const due = changes.filter((change) => {
      const found = known.get(change.id!);
      // The outer tool may give its agent a new context in each try.
      return !found || (found.holder && found.holder !== holderOf(this.context, change));
    });
    const lost = due.map((change) => ({ ...change, lost: restore(this.context, change) })).filter(({ lost }) => lost);
    this.keep({ changes: due, includes });
    return lost;
  }

  /** Notes that these changes are stored, so that no other tool takes them back. */
  keep({ changes = [], includes = [] }: Changed): void {
    const known = made.get(this.state)!;
    const time = ++clock;
    for (const id of includes) known.set(id, { time });
    for (const change of changes) if (change.id) known.set(change.id, { time, holder: holderOf(this.context, change) });
    for (const other of this.neighbours()) {
      if (other.hasFailed) open.delete(other);
      else other.base = momentOf(other.call.context);
    }
  }

  /** Returns the tries of other tools with a part of this context. No tool is the neighbour of its inner agent's. */
  neighbours(): Try[] {
    const others = [...open].filter(({ call }) => !this.isWithin(call) && !call.isWithin(this));
    if (others.length === 0) return [];
    const own = [...copyOf(this.context).keys()];
    return others.filter(({ base }) => own.some((holder) => base.copy.has(holder)));
  }

  isWithin(other: Tries): boolean {
    return this === other || !!(this.outer && byStep.get(this.outer)?.call.isWithin(other));
  }
}

class Try {
  /** The changes before its first `await`. */
  opening?: Patch;
  hasFailed = false;
  readonly #time: number;

  /** `base` is its start, or the end of the last neighbour that has returned. */
  constructor(
    readonly call: Tries,
    private readonly step: Step,
    public base: Moment,
  ) {
    this.#time = base.time;
    // A tool that ignores its signal may never end.
    for (const other of open)
      if (other.call.state.stop && (other.hasFailed || other.step.signal.aborted)) open.delete(other);
    byStep.set(step, this);
    open.add(this);
  }

  succeed(): Changed {
    const { call } = this;
    // The calls of an inner agent are repeated when its tool is tried again, so each stores only what no other has.
    const since = call.outer ? this.base : call.first!;
    const others = call.neighbours().filter((other) => other.#time > since.time && other.opening?.isIntact);
    const foreign = others.flatMap(({ opening }) => opening!.edits);
    put(foreign, "before");
    const changes = changesSince(since.snapshot, !!call.outer);
    put(foreign, "after");
    const includes = call.outer ? [] : this.#madeSince(since);
    this.#close();
    call.keep({ changes, includes });
    return { changes: changes.length > 0 ? changes : undefined, includes: includes.length > 0 ? includes : undefined };
  }

  /** Does nothing once the try has ended. */
  fail(): void {
    if (!open.has(this) || this.hasFailed) return;
    this.hasFailed = true;
    const neighbours = this.call.neighbours();
    if (neighbours.some(({ hasFailed }) => !hasFailed)) return this.#undoOpening();
    const all = [this, ...neighbours].sort((a, b) => b.base.time - a.base.time);
    for (const one of all) {
      for (const id of one.#madeSince(one.base)) made.get(one.call.state)!.delete(id);
      put(editsSince(one.base.copy), "before");
      one.#close();
    }
    const { time } = all.at(-1)!.base;
    for (const one of all.sort((a, b) => b.#time - a.#time)) if (one.#time < time) one.#undoOpening();
  }

  #undoOpening(): void {
    if (this.opening?.isIntact) put(this.opening.edits, "before");
  }

  /** Returns the ids of the changes that inner agents have made to this context. */
  #madeSince({ time, copy }: Moment): string[] {
    const later = [...made.get(this.call.state)!].filter(([, one]) => one.holder && one.time > time);
    const now = later.length > 0 ? copyOf(this.call.context) : copy;
    return later.filter(([, { holder }]) => copy.has(holder!) || now.has(holder!)).map(([id]) => id);
  }

  /** Also ends the tries of its inner agents. */
  #close(): void {
    for (const other of open) if (other.call.isWithin(this.call)) open.delete(other);
  }
}
