// Folds the entries of a journal into the current state of each step, which is what a run looks up when it calls a
// step. It reads no clock and does no I/O, so every run derives the same state from the same entries.
//
// A `seq` is an entry's position. A `forget` entry discards outcomes, so that their steps run again. With a `floor` it
// is a *restart*, which discards them all.
import type { Wire } from "../api/types.js";
import { type Encoded, fitted, fromBase64 } from "../core/codec.js";

/** An entry as it is read. Its `value` is the text of JSON. */
export type Entry = Wire["StepEntry"];

export interface Failure {
  reason: string;
  category: string;
}

export type Stored =
  /** `of` is the message that it has taken, and `reverses` has the steps that it named with `undoes`. */
  | { kind: "result"; value: Encoded; of?: number; hasUndo: boolean; reverses?: string[] }
  | { kind: "close"; topic: string }
  | { kind: "failed"; failure: Failure }
  /** `endedBy` is the first later entry whose time reaches `wakeAt`. */
  | { kind: "sleep" | "backoff"; wakeAt: number; endedBy?: number }
  | { kind: "child"; id: string; hasUndo: boolean; endedBy?: number; value?: Encoded; failure?: Failure };

/** The state of a name, with its last entry and the number of its failed tries. */
export type Step = Stored & { seq: number; errors: number; isBug: boolean };

/** The place of an outcome: the entry that decides it. The timers that an entry ends come before it, by their time. */
export interface Place {
  readonly seq: number;
  readonly wakeAt?: number;
}

/** Orders two outcomes. The result is negative if `a` reaches the handler first. */
export const comparePlaces = (a: Place, b: Place): number =>
  a.seq - b.seq || (a.wakeAt ?? Number.MAX_VALUE) - (b.wakeAt ?? Number.MAX_VALUE);

/** Begins the name under which a suspension's outcome is stored before the handler reaches its wait. */
export const SAVED_WAIT = "leasehold.wait/";

/** Begins the names of the calls that an agent has made inside a tool. Only a later try of that tool reads them. */
export const INNER = "leasehold.inner/";

/** Names the entry that keeps the generated defaults of an actor's state, and begins the names of those of values. */
export const DEFAULTS = "leasehold.defaults";

/** Returns true for the name of an entry that the SDK writes for itself, and that no handler calls as a step. */
export const isInternal = (name: string): boolean =>
  name.startsWith(DEFAULTS) || name.startsWith(SAVED_WAIT) || name.startsWith(INNER);

/** Begins the stored reason of a step's final error if that may park the execution. Handlers do not see it. */
export const BUG_PREFIX = "[programming error] ";

const NAME_BYTES_MAX = 256;

/** The most forgotten steps whose frames are withdrawn at once. More marks would push text out of the stream. */
const VOID_MAX = 1000;

/** The memory of an entry beside its value, roughly. */
const ENTRY_BYTES = 192;

const valueOf = (entry: Entry): Encoded =>
  entry.value_base64 ? fromBase64(entry.value_base64) : (entry.value as Encoded);

function failureOf({ reason, category, outcome }: Entry): Failure {
  const state = outcome ?? "failed";
  return { reason: reason ?? `the child has ended as ${state}`, category: category ?? state };
}

/** Recognises a marked error, and a choice that has stored `{"unreadable": …}` in place of the name of a branch. */
function recordsBug({ kind, reason, of, value }: Entry): boolean {
  if (kind === "error") return !!reason?.startsWith(BUG_PREFIX);
  return kind === "result" && !!of && typeof value === "string" && value.startsWith("{");
}

/** Tells the keys of a step from those that the same name had earlier. */
interface Generation {
  /** The last restart or forgotten result of this name, or 0. */
  seq: number;
  /** Counts since the last restart. Unlike a `seq`, it does not shift after a restore. */
  forgottenResults: number;
}

/** A journal from its floor up to `length`. The floor is the first entry that a restart has not deleted. */
export class Journal {
  /** The `seq` of the last known entry. */
  length: number;
  /** The `seq` of the last stored step. */
  lastStep = 0;
  /** An estimate of its size in memory, for the cache. */
  bytes = 0;
  /** True once a worker has written to it. */
  isBegun = false;
  /** The parks for misuse or a bug since a step last succeeded or began to wait. */
  misuses = 0;
  /** The steps whose bug has parked the execution, with their failed tries up to the last park. */
  readonly parkedSteps = new Map<string, number>();
  /**
   * Like `parkedSteps`, for bugs that have just been forgotten. They count as parked only if a park follows, because a
   * replay forgets bugs too.
   */
  readonly #forgottenBugs = new Map<string, number>();
  /** The value of the last restart. */
  carried: Encoded;
  readonly steps = new Map<string, Step>();
  /** The received messages by their `seq`. */
  readonly messages = new Map<number, { topic: string; value: Encoded }>();
  /**
   * The steps that the handler of an earlier run has stopped waiting for. Later runs must take the same path, so they
   * get the step's `error`, or else no outcome, whatever `steps` has.
   */
  readonly givenUp = new Map<string, { seq: number; error?: Step }>();
  /** For each name, the `seq` of its forgotten spawn. A new spawn of that name may reuse the child. */
  readonly adoptable = new Map<string, number>();
  readonly closedTopics = new Set<string>();
  /** The time of the last restart or forgotten result. */
  forgotAt = 0;
  /** The `seq` of the failure after which a run in this worker has last thrown `Delay`. */
  delayedOn?: number;
  /** The results whose undo has started, with the generation of their key. One whose undo fails comes back. */
  readonly #undoing = new Map<string, { step: Step; generation: Generation }>();
  #last?: Entry;
  /** The `seq` of the last restart, or 0. */
  #restart = 0;
  /** The generation of each name that has a forgotten result. */
  readonly #forgotten = new Map<string, Generation>();
  /** The forgotten steps that may have written to the output stream. Readers must be told to discard that output. */
  readonly #bodiesForgotten = new Set<string>();
  /** The names of open children, by the `seq` of their spawn. */
  readonly #spawns = new Map<number, string>();
  /** The timers that have not ended, and a time before which none does. */
  readonly #timers = new Map<string, { wakeAt: number; endedBy?: number }>();
  #earliest = Infinity;
  /** The messages that no result has taken, by topic, oldest first. */
  readonly #untaken = new Map<string, Set<number>>();

  constructor(floor: number) {
    this.length = Math.max(0, floor - 1);
  }

  /** Returns true if the entries hold the last known one unchanged. */
  isContinuedBy(entries: Entry[]): boolean {
    const same = entries.find(({ seq }) => seq === this.#last?.seq);
    const members = ["at", "kind", "name", "value", "value_base64"] as const;
    return same !== undefined && members.every((member) => same[member] === this.#last![member]);
  }

  /** Applies the entries that follow without a gap. Returns the names whose state has changed. */
  extend(entries: Entry[]): string[] {
    const changed: string[] = [];
    for (const entry of entries) {
      if (entry.seq !== this.length + 1) continue;
      this.length = entry.seq;
      this.#last = entry;
      this.bytes += ENTRY_BYTES + ((entry.value_base64 ?? (entry.value as Encoded) ?? entry.reason)?.length ?? 0);
      this.#passTime(entry, changed);
      const name = this.#apply(entry);
      if (name) changed.push(name);
    }
    return changed;
  }

  /** Returns true if a step has failed with a programming error, or has taken a message that it cannot decode. */
  hasBug(name: string): boolean {
    return this.steps.get(name)?.isBug ?? false;
  }

  /** Returns the parsed result of a step, if the journal has one and it is JSON. */
  json(name: string): unknown {
    const step = this.steps.get(name);
    return step?.kind === "result" && typeof step.value === "string" ? JSON.parse(step.value) : undefined;
  }

  generation(name: string): Generation {
    return this.#forgotten.get(name) ?? { seq: this.#restart, forgottenResults: 0 };
  }

  /** Returns the `correlation_id` of a step's frames. After a restart, a name stands for another step. */
  label(name: string): string {
    return this.#restart === 0 ? name : fitted(`${this.#restart}:${name}`, NAME_BYTES_MAX);
  }

  /** Returns the labels of the bodies that were forgotten, and have not run again. */
  voidLabels(): Set<string> {
    const names = [...this.#bodiesForgotten].filter((name) => !this.steps.has(name));
    return new Set(names.slice(0, VOID_MAX).map((name) => this.label(name)));
  }

  /** Returns the end of a sleep or a backoff that is not over. */
  wakeAt(name: string): number | undefined {
    return this.#timers.get(name)?.wakeAt;
  }

  /** Returns the `seq` of the entry that has ended a step. */
  endedBy(name: string): number | undefined {
    const step = this.steps.get(name);
    return step?.kind === "result" || step?.kind === "failed" || step?.kind === "close" ? step.seq : step?.endedBy;
  }

  /** Returns the place of a step's outcome, if it has one. */
  placeOf(name: string): Place | undefined {
    const step = this.steps.get(name);
    const seq = this.endedBy(name);
    if (!seq || step?.kind === "backoff") return undefined;
    return { seq, wakeAt: step?.kind === "sleep" ? step.wakeAt : undefined };
  }

  /** Returns the `seq` of each step with `undoes`, and that of the step that it has reversed. */
  reversals(): { from: number; to: number }[] {
    return [...this.steps.values()].flatMap((step) => {
      const names = (step.kind === "result" && step.reverses) || [];
      return names.map((name) => ({ from: this.steps.get(name)?.seq ?? Infinity, to: step.seq }));
    });
  }

  get untaken(): ReadonlyMap<string, ReadonlySet<number>> {
    return this.#untaken;
  }

  oldestMessage(topic: string, except: { has(seq: number): boolean }): number | undefined {
    for (const seq of this.#untaken.get(topic) ?? []) if (!except.has(seq)) return seq;
    return undefined;
  }

  /** Returns the highest floor that deletes no untaken message. */
  nextFloor(): number {
    return [...this.#untaken.values()].reduce((floor, [oldest]) => Math.min(floor, oldest ?? floor), this.length + 1);
  }

  /** Ends the timers that are due by the time of this entry, and adds their names to `changed`. */
  #passTime({ seq, at, until }: Entry, changed: string[]): void {
    const reach = Math.max(at, until ?? at);
    if (reach < this.#earliest) return;
    this.#earliest = Infinity;
    for (const [name, timer] of this.#timers) {
      if (timer.wakeAt > reach) {
        this.#earliest = Math.min(this.#earliest, timer.wakeAt);
      } else {
        timer.endedBy = seq;
        this.#timers.delete(name);
        changed.push(name);
      }
    }
  }

  /** Applies one entry. Returns the name of the step whose waiters must look again. */
  #apply(entry: Entry): string | undefined {
    const { kind, name, seq } = entry;
    if (kind === "ended") return this.#endChild(entry);
    if (kind === "message" && entry.topic) {
      this.messages.set(seq, { topic: entry.topic, value: valueOf(entry) });
      this.#untaken.set(entry.topic, (this.#untaken.get(entry.topic) ?? new Set<number>()).add(seq));
    } else if (kind === "forget" && typeof entry.floor === "number") {
      this.#beginAnew(entry);
    } else if (kind === "forget") {
      for (const name of entry.names ?? []) this.#forget(name);
      for (const [name, { seq }] of this.givenUp) if (seq === entry.of) this.givenUp.delete(name);
      if (typeof entry.from === "number") this.#forgetFrom(entry.from);
    } else if (!name) {
      // An error without a name records a park for misuse or a bug.
      if (kind === "error") {
        this.isBegun = true;
        this.misuses = this.misuses + 1;
        for (const [step, tries] of this.#forgottenBugs) this.parkedSteps.set(step, tries);
      }
    } else {
      return this.#applyToStep(name, entry);
    }
    return undefined;
  }

  /** Acts as `#apply`, for an entry with the name of a step. */
  #applyToStep(name: string, entry: Entry): string | undefined {
    const { kind, seq, wake_at: wakeAt } = entry;

    if (kind === "result") {
      return this.#store(name, entry, {
        kind,
        value: valueOf(entry),
        of: entry.of ?? undefined,
        hasUndo: !!entry.undo,
        reverses: entry.names ?? undefined,
      });
    } else if (kind === "close") {
      return this.#store(name, entry, { kind, topic: entry.topic! });
    } else if (kind === "gave_up") {
      const step = this.steps.get(name);
      const isTimedOut = step?.kind === "failed" && step.failure.category === "step_timeout";
      this.givenUp.set(name, { seq, error: isTimedOut ? step : undefined });
      // The handler has never got this message, so it is free again.
      if (step?.kind === "result" && step.of) this.#forget(name);
      this.isBegun = true;
    } else if (kind === "kept") {
      this.#keep(name, entry);
    } else if ((kind === "error" || kind === "sleep") && typeof wakeAt === "number") {
      return this.#store(name, entry, { kind: kind === "error" ? "backoff" : kind, wakeAt });
    } else if (kind === "error") {
      const failure = failureOf(entry);
      if (recordsBug(entry)) failure.reason = failure.reason.slice(BUG_PREFIX.length);
      return this.#store(name, entry, { kind: "failed", failure });
    } else if (kind === "spawn" && !entry.undoes) {
      return this.#store(name, entry, { kind: "child", id: entry.child_id!, hasUndo: !!entry.undo });
    } else if (kind === "spawn" && this.steps.get(name)?.seq === entry.undoes) {
      // A step whose undo has started runs again, unless `kept` follows.
      this.#undoing.set(name, { step: this.steps.get(name)!, generation: this.generation(name) });
      this.#forget(name);
      // An ask that is undone needs a new message.
      this.adoptable.delete(name);
    }
    return undefined;
  }

  #store(name: string, entry: Entry, stored: Stored): string {
    const { seq, kind } = entry;
    const errors = (this.#remove(name)?.errors ?? 0) + Number(kind === "error");
    const step: Step = Object.assign(stored, { seq, errors, isBug: recordsBug(entry) });
    if (step.kind === "result" && step.of) this.#untaken.get(this.messages.get(step.of)?.topic ?? "")?.delete(step.of);
    if (step.kind === "child") this.#spawns.set(seq, name);
    if (step.kind === "child") this.adoptable.delete(name);
    if (step.kind === "close") this.closedTopics.add(step.topic);
    if (step.kind === "sleep" || step.kind === "backoff") {
      this.#timers.set(name, step);
      this.#earliest = Math.min(this.#earliest, step.wakeAt);
    }

    this.isBegun = true;
    if (kind !== "error" && !step.isBug) this.misuses = 0;
    if (this.#forgottenBugs.size > 0) this.#forgottenBugs.clear();
    this.steps.set(name, step);
    this.lastStep = seq;
    return name;
  }

  #remove(name: string): Step | undefined {
    const step = this.steps.get(name);
    if (!step) return undefined;
    this.steps.delete(name);
    this.#spawns.delete(step.seq);
    this.#timers.delete(name);
    return step;
  }

  /** Makes a step run again. A result gives up its key and its message. */
  #forget(name: string): void {
    const step = this.#remove(name);
    if (step?.isBug) this.#forgottenBugs.set(name, (this.parkedSteps.get(name) ?? 0) + step.errors);
    this.parkedSteps.delete(name);

    if (step?.kind === "failed" || (step?.kind === "result" && !step.of)) this.#bodiesForgotten.add(name);
    if (step?.kind === "child") this.adoptable.set(name, step.seq);
    if (step?.kind === "close") this.closedTopics.delete(step.topic);
    if (step?.kind !== "result") return;
    if (!step.isBug) this.forgotAt = this.#last!.at;
    this.#forgotten.set(name, { seq: step.seq, forgottenResults: this.generation(name).forgottenResults + 1 });
    const topic = step.of && this.messages.get(step.of)?.topic;
    if (topic) this.#untaken.set(topic, new Set([...this.#untaken.get(topic)!, step.of!].sort((a, b) => a - b)));
  }

  /** Forgets everything from the `seq` `from` on, for a replay from a step. */
  #forgetFrom(from: number): void {
    for (const [name, { seq }] of this.steps) if (seq >= from) this.#forget(name);
    for (const [name, seq] of this.adoptable) if (seq >= from) this.adoptable.delete(name);
    for (const [name, { step }] of this.#undoing) if (step.seq >= from) this.#undoing.delete(name);
    for (const [name, { seq, error }] of this.givenUp) {
      if (seq < from) continue;
      this.givenUp.delete(name);
      if (error && error.seq < from) this.steps.set(name, error);
    }
  }

  /** Restores a result whose undo has failed, with its place and its key. */
  #keep(name: string, { undoes }: Entry): void {
    const undone = this.#undoing.get(name);
    if (!undone || undone.step.seq !== undoes || this.steps.has(name)) return;
    this.steps.set(name, undone.step);
    this.#forgotten.set(name, undone.generation);
  }

  #endChild(entry: Entry): string | undefined {
    const name = this.#spawns.get(entry.of ?? 0);
    if (name === undefined) return undefined;
    this.#spawns.delete(entry.of!);
    const end = entry.outcome === "completed" ? { value: valueOf(entry) } : { failure: failureOf(entry) };
    // A child that was cancelled because its parent ended has no outcome of its own, so a replay spawns it again.
    if (entry.by_parent) this.#forget(name);
    else Object.assign(this.steps.get(name)!, end, { endedBy: entry.seq });
    return name;
  }

  /** Applies a restart, which keeps only the untaken messages. */
  #beginAnew(entry: Entry): void {
    for (const map of [this.steps, this.#forgotten, this.#spawns, this.#timers, this.parkedSteps, this.#forgottenBugs])
      map.clear();
    for (const map of [this.givenUp, this.adoptable, this.closedTopics, this.#undoing, this.#bodiesForgotten])
      map.clear();
    this.forgotAt = entry.at;
    this.isBegun = true;
    this.misuses = 0;
    this.#restart = entry.seq;
    this.carried = valueOf(entry);
    this.bytes = ENTRY_BYTES + (this.carried?.length ?? 0);
    for (const [seq, { topic, value }] of this.messages) {
      if (this.#untaken.get(topic)?.has(seq)) this.bytes += ENTRY_BYTES + (value?.length ?? 0);
      else this.messages.delete(seq);
    }
    for (const [topic, seqs] of this.#untaken) if (seqs.size === 0) this.#untaken.delete(topic);
  }
}
