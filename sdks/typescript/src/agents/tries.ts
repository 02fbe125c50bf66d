// Decides which changes to a context a try of a tool stores, and takes back those of a try that fails.
//
// Tools that run at once may share a context. A try surely owns what it changes before its first `await`. Nothing shows
// whose a later change is, and that of a good tool must not be lost. So the next tool that returns stores it, and it is
// taken back only if all of them fail.
import { nextTurn } from "../core/time.js";
import type { Step } from "../steps/run.js";
import type { State } from "../steps/state.js";
import {
  type Change,
  changesSince,
  fieldOf,
  holderOf,
  OTHER_INITIAL_VALUE,
  restore,
  type Snapshot,
  snapshot,
} from "./context.js";
import { type Copy, copyOf, editsSince, Patch, put } from "./copies.js";
import { ChangedMembers, membersChangedSince, type Overlap, refuseRepeatedChanges } from "./overlaps.js";

/** What a tool's step stores about its context. */
export interface Changed {
  changes?: Change[];
  /** The ids of the changes of unfinished tools' inner agents that `changes` already has. */
  includes?: string[];
  /** The parallel tries whose changes may be among `changes`. */
  unfinished?: Overlap[];
}

/** A context at one time. */
interface Moment {
  time: number;
  copy: Copy;
  snapshot: Snapshot;
}

let clock = 0;

const unlessEmpty = <T>(items: T[]) => (items.length > 0 ? items : undefined);

const momentOf = (context: unknown): Moment => ({ time: ++clock, copy: copyOf(context), snapshot: snapshot(context) });

/** The tries that run, and those that have failed beside them. Several executions may share a context too. */
const open = new Set<Try>();

const byStep = new WeakMap<Step, Try>();

/** For each run, the changes of inner agents that its contexts have, by id. Those without a holder are there to stay. */
const made = new WeakMap<State, Map<string, { time: number; holder?: object }>>();

/** For each run, the tries whose changes can no longer be undone. */
const overlaps = new WeakMap<State, Overlap[]>();

/** For each run, the members that each object had when a tool first got it. */
const initials = new WeakMap<State, WeakMap<object, Map<unknown, unknown>>>();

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
    if (!made.has(state)) {
      made.set(state, new Map());
      overlaps.set(state, []);
      initials.set(state, new WeakMap());
    }

    const known = initials.get(state)!;
    for (const [holder, members] of copyOf(context)) if (!known.has(holder)) known.set(holder, members);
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
      const running = this.exclusively(work);
      own.recordOpening(start);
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

  /** Runs synchronous code, whose changes cannot be those of a try that is awaiting. */
  exclusively<T>(work: () => T): T {
    const awaiting = [...open].filter(({ call, hasFailed }) => call.state === this.state && !hasFailed);
    for (const { later } of awaiting) later?.collect();
    const result = work();
    for (const { later } of awaiting) later?.skip();
    return result;
  }

  initialOf(change: Change): number | undefined {
    const holder = holderOf(this.context, change);
    const value = holder && initials.get(this.state)!.get(holder)?.get(change.path.at(-1));
    return Number.isFinite(value) ? (value as number) : undefined;
  }

  /** A tool may have assigned a number or added to it. From another initial value, the two give different results. */
  #restore(change: Change): string | undefined {
    const { path, from, initial } = change;
    const startsElsewhere = initial !== undefined && initial !== (this.initialOf(change) ?? initial);
    if (startsElsewhere && path.reduce(fieldOf, this.context) !== from) return OTHER_INITIAL_VALUE;
    return restore(this.context, change);
  }

  /** Makes the stored changes of a tool that has not run. Returns those that it cannot make, with the reason. */
  repeat({ changes = [], includes = [], unfinished = [] }: Changed): Change[] {
    const known = made.get(this.state)!;
    const due = changes.filter((change) => {
      const found = known.get(change.id!);
      // The outer tool may give its agent a new context in each try.
      return !found || (found.holder && found.holder !== holderOf(this.context, change));
    });

    const results = this.exclusively(() => due.map((change) => ({ ...change, lost: this.#restore(change) })));
    this.keep({ changes: due, includes, unfinished: [...unfinished, ...this.unfinished()] });
    return results.filter(({ lost }) => lost);
  }

  /** Notes that these changes are stored, so that no other tool takes them back. */
  keep({ changes = [], includes = [], unfinished = [] }: Changed): void {
    overlaps.get(this.state)!.push(...unfinished);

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

  /** Returns the neighbours in the same run of the handler. */
  siblings(): Try[] {
    return this.neighbours().filter(({ call }) => call.state === this.state);
  }

  /** Returns what siblings may have contributed to `changes`, which lack the openings of `excluded`. */
  unfinished(changes: Change[] = [], excluded: Try[] = []): Overlap[] {
    const replaced = changes.filter(({ appends }) => !appends);
    const stored = copyOf(...replaced.map(({ path }) => path.reduce(fieldOf, this.context)));
    return this.siblings()
      .map((other) => other.leftovers(excluded.includes(other) ? undefined : stored))
      .filter(({ members }) => members.length > 0);
  }

  isWithin(other: Tries): boolean {
    return this === other || !!(this.outer && byStep.get(this.outer)?.call.isWithin(other));
  }
}

class Try {
  /** The changes before its first `await`. */
  opening?: Patch;
  /** The changes after its first `await`, which may also be a neighbour's. */
  later?: ChangedMembers;
  hasFailed = false;
  #hadSiblings = false;
  #openingMembers: string[] = [];
  readonly #id = crypto.randomUUID();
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

  recordOpening(start: Moment): void {
    this.opening = new Patch(start.copy);
    this.#openingMembers = membersChangedSince(start.snapshot);
    this.later = new ChangedMembers(this.call.context);
  }

  /** Returns the changes that cannot be separated from a neighbour's, which has `stored` these objects whole. */
  leftovers(stored?: Copy): Overlap {
    const isStored = this.opening?.edits.some(({ holder }) => stored?.has(holder));
    return this.#overlap(!isStored && !this.hasFailed && this.#canUndoOpening() ? [] : this.#openingMembers);
  }

  #overlap(openingMembers: string[]): Overlap {
    if (!this.hasFailed) this.later?.collect();
    const members = new Set([...openingMembers, ...(this.later?.names ?? [])]);
    return { step: this.step.name, tryId: this.#id, members: [...members] };
  }

  succeed(): Changed {
    const { call } = this;
    // A failed try stays open, with its changes in place, for as long as a sibling runs.
    const failed = [...open].filter((one) => one.hasFailed && one.call.state === call.state && one.#hadSiblings);
    const earlier = [...overlaps.get(call.state)!, ...failed.map((one) => one.leftovers())];
    refuseRepeatedChanges(this.#overlap(this.#openingMembers), earlier);

    // The calls of an inner agent are repeated when its tool is tried again, so each stores only what no other has.
    const since = call.outer ? this.base : call.first!;
    const others = call.neighbours().filter((other) => other.#time > since.time && other.opening?.isIntact);
    const foreign = others.flatMap(({ opening }) => opening!.edits);
    put(foreign, "before");
    const changes = changesSince(since.snapshot, !!call.outer);
    put(foreign, "after");
    for (const change of changes) if (change.from !== undefined) change.initial = call.initialOf(change);

    const unfinished = call.unfinished(changes, others);
    const includes = call.outer ? [] : this.#madeSince(since);
    this.#close();
    call.keep({ changes, includes, unfinished });
    // The changes of an inner agent have ids, so a retry of the outer tool does not make them twice.
    for (const other of open) if (call.isWithin(other.call)) other.later?.skip();
    return { changes: unlessEmpty(changes), includes: unlessEmpty(includes), unfinished: unlessEmpty(unfinished) };
  }

  /** Does nothing once the try has ended. */
  fail(): void {
    if (!open.has(this) || this.hasFailed) return;
    this.later?.collect();
    this.hasFailed = true;
    this.#hadSiblings = this.call.siblings().length > 0;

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

  /** False once a tool has built on those changes, or has replaced a changed object with a copy. */
  #canUndoOpening(): boolean {
    const now = copyOf(this.call.context);
    return !!this.opening?.isIntact && this.opening.edits.every(({ holder }) => now.has(holder));
  }

  #undoOpening(): void {
    const { opening } = this;
    if (this.#canUndoOpening()) this.#openingMembers = [];
    if (opening?.isIntact) this.call.exclusively(() => put(opening.edits, "before"));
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
