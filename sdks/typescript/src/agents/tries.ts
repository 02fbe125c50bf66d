// Decides which changes to an AI agent's context a try of a tool stores, and takes back those of a try that fails.
//
// Tools that run at once may share a context. What a try changes before its first `await` is kept apart. A later change
// is stored by the next tool that returns, so that a good tool's is never lost. It is taken back if all of them fail, or
// else by the next try of the tool that made it.
//
// `Tries` covers one call of a tool, and `Try` one try of it. The *opening* of a try is its code before the first
// `await`. Its *neighbours* are the open tries whose contexts share an object with its own, and its *siblings* are the
// neighbours in the same run of the handler.
import { nextTurn } from "../core/time.js";
import type { Step } from "../steps/tries.js";
import type { RunState } from "../steps/state.js";
import { type Change, changesSince, fieldOf, fits, holderOf, restore, type Snapshot, snapshot } from "./context.js";
import { type Copy, copyOf, editsSince, memberOf, membersOf, Patch, put } from "./copies.js";
import {
  bounded,
  describe,
  type Overlap,
  type OwnEdit,
  refuseLostEdits,
  refuseRepeatedEdits,
  type StoredEdit,
  undo,
} from "./overlaps.js";
import { Recorder } from "./recorder.js";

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

/** A counter that orders moments and changes within this process. */
let clock = 0;

const unlessEmpty = <T>(items: T[]) => (items.length > 0 ? items : undefined);

const momentOf = (context: unknown): Moment => ({ time: ++clock, copy: copyOf(context), snapshot: snapshot(context) });

/** The tries that run, and those that have failed beside them. Several executions may share a context too. */
const open = new Set<Try>();

/** The try that runs as each step, by which an inner agent's tool finds its outer tool. */
const byStep = new WeakMap<Step, Try>();

/**
 * For each run, the changes of inner agents that have been applied to its contexts, by id. One without a `holder` is
 * part of another tool's stored changes, and is never taken back.
 */
const made = new WeakMap<RunState, Map<string, { time: number; holder?: object }>>();

/** For each run, the tries whose changes can no longer be undone. */
const overlaps = new WeakMap<RunState, Overlap[]>();

/** For each run, the members that each object had when a tool first got it. */
const initials = new WeakMap<RunState, WeakMap<object, Map<unknown, unknown>>>();

const SEVERAL = Symbol("several");

/** For each object in a context, the execution whose tools have received it, or `SEVERAL`. */
const users = new WeakMap<object, string | typeof SEVERAL>();

/** Returns a text that differs for contexts with different data, apart from the changes of this run's tools. */
export function initialDataOf(state: RunState, context: unknown): string {
  const copy = copyOf(context);
  const seen = new Set<unknown>();
  const dataOf = (value: unknown): unknown => {
    if (Object(value) !== value) return String(value);
    if (seen.has(value)) return null;
    seen.add(value);
    const members = initials.get(state)?.get(value as object) ?? copy.get(value as object) ?? [];
    return Array.from(members, (entry) => entry.map(dataOf));
  };
  return JSON.stringify(dataOf(context));
}

/** Returns true if a context still has a change that the inner agent with this id has made. */
export function hasChangesOf(state: RunState, agent: string, context: unknown): boolean {
  const copy = copyOf(context);
  return [...(made.get(state) ?? [])].some(([id, { holder }]) => id.startsWith(agent) && (!holder || copy.has(holder)));
}

/** The context of one call of a tool, in one run of a handler. */
export class Tries {
  /** The start of the first try, if the tool has run. */
  first?: Moment;
  #last?: Try;

  /** For a tool of an inner agent, `outer` is the step in which that agent runs, and `agent` is the agent's id. */
  constructor(
    readonly state: RunState,
    readonly context: unknown,
    readonly outer?: Step,
    readonly agent?: string,
  ) {
    if (!made.has(state)) {
      made.set(state, new Map());
      overlaps.set(state, []);
      initials.set(state, new WeakMap());
    }

    const { id } = state.lease.task;
    const known = initials.get(state)!;
    for (const [holder, members] of copyOf(context)) {
      if (!known.has(holder)) known.set(holder, members);
      users.set(holder, (users.get(holder) ?? id) === id ? id : SEVERAL);
    }
  }

  /** Runs one try. Its `work` must call the tool before it awaits anything. */
  async run<T>(step: Step, work: () => Promise<T>): Promise<T & Changed> {
    this.abandon();
    // Waiting one turn lets a parallel tool that fails at once be reverted before this one builds on its changes.
    if (this.context !== undefined && open.size > 0) await nextTurn();
    const start = momentOf(this.context);
    this.first ??= start;
    const own = (this.#last = new Try(this, step, start));
    // The context may be part of an actor's state, which a step's body normally must not change.
    const takeBack = this.outer ? undefined : this.state.actor.activation?.lend(new Set(start.copy.keys()));
    try {
      const result = await own.begin(work);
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
    for (const { later } of awaiting) later.collect();
    const result = work();
    for (const { later } of awaiting) later.skip();
    return result;
  }

  /** Makes the stored changes of a tool that has not run. Returns those that it cannot make, with the reason. */
  repeat({ changes = [], includes = [], unfinished = [] }: Changed): Change[] {
    const known = made.get(this.state)!;
    const due = changes.filter((change) => {
      if (this.#overwritesOthers(change)) return false;
      const found = known.get(change.id!);
      // The outer tool may give its agent a new context in each try.
      return !found || (found.holder && found.holder !== holderOf(this.context, change));
    });

    const results = this.exclusively(() => due.map((change) => ({ ...change, lost: restore(this.context, change) })));
    this.keep({ changes: due, includes, unfinished });
    return results.filter(({ lost }) => lost);
  }

  /** Returns true if a change would overwrite a newer value in an object that several executions share. */
  #overwritesOthers(change: Change): boolean {
    const old = change.path.reduce(fieldOf, this.context);
    const target = old instanceof Map || old instanceof Set ? old : holderOf(this.context, change);
    return !change.lost && users.get(target!) === SEVERAL && !fits(this.context, change);
  }

  /** Notes that these changes are stored, so that no other tool takes them back. */
  keep({ changes = [], includes = [], unfinished = [] }: Changed): void {
    overlaps.get(this.state)!.push(...unfinished);

    const known = made.get(this.state)!;
    const time = ++clock;
    for (const id of includes) known.set(id, { time });
    for (const change of changes) if (change.id) known.set(change.id, { time, holder: holderOf(this.context, change) });
    for (const other of this.neighbours()) {
      if (other.hadSiblings) overlaps.get(other.call.state)!.push(other.leftovers());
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
  unfinished(changes: Change[], excluded: Try[]): Overlap[] {
    const replaced = changes.filter(({ appends }) => !appends);
    const whole = copyOf(...replaced.map(({ path }) => path.reduce(fieldOf, this.context)));
    const places = changes.map((change) => ({ holder: holderOf(this.context, change), key: change.path.at(-1) }));

    return this.siblings()
      .map((other) => {
        const now = copyOf(other.call.context);
        const isStored = ({ holder, key }: OwnEdit) =>
          whole.has(holder) ||
          !now.has(holder) ||
          places.some((place) => place.holder === holder && (place.key === key || Array.isArray(holder)));
        return bounded(other.storedEdits(isStored, excluded.includes(other)));
      })
      .filter(({ edits }) => edits.length > 0);
  }

  /** Returns true if this is the call `other`, or belongs to an inner agent of that call at any depth. */
  isWithin(other: Tries): boolean {
    return this === other || !!(this.outer && byStep.get(this.outer)?.call.isWithin(other));
  }
}

/** One try of a tool, with its edits to the context. */
class Try {
  /** The changes before its first `await`. */
  opening?: Patch;
  /** The changes after its first `await`. */
  readonly later: Recorder;
  hasFailed = false;
  hadSiblings = false;
  /** The parts of its context that a tool of another execution has had too. */
  readonly #foreign = new Set<object>();
  readonly #start: Moment;
  #openingEdits: OwnEdit[] = [];
  /** The edits of earlier tries that could not be undone. */
  #earlier: StoredEdit[] = [];
  /** The members that undoing earlier tries has reset, and that the opening has left that way. */
  #undone: OwnEdit[] = [];
  /** The edits of this try that siblings' steps have stored. */
  readonly #stored = new Set<OwnEdit>();
  readonly #id = crypto.randomUUID();

  /** `base` is its start, or the end of the last neighbour that has returned. */
  constructor(
    readonly call: Tries,
    private readonly step: Step,
    public base: Moment,
  ) {
    this.#start = base;
    // A tool that ignores its signal may never end.
    for (const other of open) {
      if (other.call.state.stop && (other.hasFailed || other.step.signal.aborted)) other.#close();
    }

    this.later = new Recorder(call.context);
    const holders = [...base.copy.keys()];
    for (const other of open) {
      const common = holders.filter((holder) => other.base.copy.has(holder));
      if (common.length === 0) continue;

      const isSibling = other.call.state === call.state && other.call !== call && !call.isWithin(other.call);
      for (const one of [this, other]) {
        one.later.share();
        one.hadSiblings ||= isSibling;
        if (other.call.state !== call.state) for (const holder of common) one.#foreign.add(holder);
      }
    }

    byStep.set(step, this);
    open.add(this);
  }

  /** Undoes what earlier tries have left, and calls `work`. */
  begin<T>(work: () => T): T {
    const { call } = this;
    const start = this.#start;
    // A failed try stays open, with its changes in place, for as long as a sibling runs.
    const failed = [...open].filter((one) => one.hasFailed && one.call.state === call.state);
    const all = [...overlaps.get(call.state)!, ...failed.map((one) => one.leftovers())];
    const latest = new Map(all.filter(({ step }) => step === this.step.name).map((one) => [one.tryId, one.edits]));
    const left = [...latest.values()].flat();

    const running = call.exclusively(() => {
      if (!undo(call.context, left)) this.#earlier = left;
      else if (left.length > 0) this.#undone = describe(editsSince(start.copy), start.copy, false);
      if (this.#undone.length > 0) this.later.share();
      return this.later.start(work);
    });
    this.#undone = this.#undone.filter(({ holder, key, after }) => Object.is(memberOf(membersOf(holder), key), after));
    this.opening = new Patch(start.copy);
    this.#openingEdits = describe(this.opening.edits, start.copy, true);
    return running;
  }

  /** Returns the edits that stay in this run's context, if the try fails. */
  leftovers(): Overlap {
    const all = this.#edits;
    return this.#overlap(!this.hasFailed && this.#canUndoOpening() ? this.later.edits : all);
  }

  /** Returns the edits that a later run gets from a sibling's step, including those that earlier siblings stored. */
  storedEdits(isStored: (edit: OwnEdit) => boolean, lacksOpening: boolean): Overlap {
    const all = this.#edits;
    for (const edit of lacksOpening ? this.later.edits : all) if (isStored(edit)) this.#stored.add(edit);
    return this.#overlap(all.filter((edit) => this.#stored.has(edit)));
  }

  get #edits(): OwnEdit[] {
    this.later.collect();
    return [...this.#openingEdits, ...this.later.edits];
  }

  #overlap(edits: OwnEdit[]): Overlap {
    return { step: this.step.name, tryId: this.#id, edits: edits.map(({ stored }) => stored) };
  }

  /** Ends a successful try, and returns what its step stores about the context. */
  succeed(): Changed {
    const { call } = this;
    refuseRepeatedEdits(this.#overlap(this.#edits), this.#earlier);
    refuseLostEdits(this.step.name, this.#undone, this.later.edits);

    // The calls of an inner agent are repeated when its tool is tried again, so each stores only what no other has.
    const since = call.outer ? this.base : call.first!;
    const others = call.neighbours().filter((other) => other.#start.time > since.time && other.opening?.isIntact);
    const foreign = others.flatMap(({ opening }) => opening!.edits);
    // Hide the openings of later neighbours while comparing, so that this step does not store them.
    put(foreign, "before");
    const changes = changesSince(since.snapshot, call.agent);
    put(foreign, "after");

    const unfinished = call.unfinished(changes, others);
    const includes = call.outer ? [] : this.#madeSince(since);
    this.#close();
    call.keep({ changes, includes });
    // The changes of an inner agent have ids, so a retry of the outer tool does not make them twice.
    for (const other of open) if (call.isWithin(other.call)) other.later.skip();
    return { changes: unlessEmpty(changes), includes: unlessEmpty(includes), unfinished: unlessEmpty(unfinished) };
  }

  /**
   * Reverts as much of a failed try as is safe. While a neighbour still runs, that is only the opening. Does nothing
   * once the try has ended.
   */
  fail(): void {
    if (!open.has(this) || this.hasFailed) return;
    this.later.stop();
    this.hasFailed = true;
    if (this.#foreign.size > 0 && !this.hadSiblings) return this.#undoBesideOtherExecutions();

    const neighbours = this.call.neighbours();
    if (neighbours.some(({ hasFailed }) => !hasFailed)) return this.#undoOpening();

    // All of them have failed, so everything since their bases is undone, newest first.
    const all = [this, ...neighbours].sort((a, b) => b.base.time - a.base.time);
    for (const one of all) {
      for (const id of one.#madeSince(one.base)) made.get(one.call.state)!.delete(id);
      put(editsSince(one.base.copy), "before");
      one.#close();
    }
    const { time } = all.at(-1)!.base;
    for (const one of all.sort((a, b) => b.#start.time - a.#start.time)) if (one.#start.time < time) one.#undoOpening();
  }

  /** Takes back its own edits. One that another execution has built on stays, like any side effect of a failed try. */
  #undoBesideOtherExecutions(): void {
    const { state, context } = this.call;
    this.#close();
    for (const { holder, stored } of this.#edits.reverse()) if (this.#foreign.has(holder)) undo(context, [stored]);

    const known = made.get(state)!;
    for (const id of this.#madeSince(this.#start)) if (!this.#foreign.has(known.get(id)!.holder!)) known.delete(id);
    const unshared = editsSince(this.#start.copy).filter(({ holder }) => !this.#foreign.has(holder));
    put(unshared, "before");
  }

  /** False once a tool has built on those changes, or has replaced a changed object with a copy. */
  #canUndoOpening(): boolean {
    const now = copyOf(this.call.context);
    return !!this.opening?.isIntact && this.opening.edits.every(({ holder }) => now.has(holder));
  }

  /** Reverts the changes before the first `await`, unless another tool has built on them. */
  #undoOpening(): void {
    const { opening } = this;
    if (this.#canUndoOpening()) this.#openingEdits = [];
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
    for (const other of open) {
      if (!other.call.isWithin(this.call)) continue;
      other.later.stop();
      open.delete(other);
    }
  }
}
