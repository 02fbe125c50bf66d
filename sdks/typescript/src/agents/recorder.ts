// Finds out which of several parallel tools has made each edit to their shared context object, so that a failed tool's
// edits can be undone without those of the others.
//
// Async hooks show when a callback of the tool runs. The context is copied before each series of such callbacks, and
// compared afterwards.
import type { AsyncHook } from "node:async_hooks";
import { builtin } from "../core/node.js";
import { asyncScope } from "../core/scope.js";
import { performance } from "../core/timers.js";
import { type Copy, copyOf, editsSince } from "./copies.js";
import { describe, type OwnEdit } from "./overlaps.js";

/** The time that one try may spend on comparisons. A large context would otherwise slow down every await. */
const COMPARING_MS_MAX = 500;

const scope = asyncScope<Recorder>("recorder");
/** The recorder of the tool that has created each asynchronous resource, such as a promise or a timer. */
const owners = new WeakMap<object, Recorder>();
/** The recorders that have started and not stopped. The hook is enabled only while there are any. */
const recording = new Set<Recorder>();

let hook: AsyncHook | undefined;
/** The recorder whose tool's callback has run last, unless other code has run since. */
let active: Recorder | undefined;

export class Recorder {
  readonly edits: OwnEdit[] = [];
  /** The context at the last comparison. None while other code runs. */
  #last?: Copy;
  /** True once another tool uses a part of the same context. */
  #isShared = false;
  /** Stays false in a runtime without async hooks. */
  #isHooked = false;
  #msLeft = COMPARING_MS_MAX;

  constructor(private readonly context: unknown) {}

  /** Calls `work`, and records the edits of the callbacks that it leaves. */
  start<T>(work: () => T): T {
    if (Object(this.context) !== this.context) return work();

    recording.add(this);
    if (!process.versions.bun) (hook ??= Recorder.#createHook()).enable();
    const result = scope.run(this, work);
    if (!this.#separates) this.#last = copyOf(this.context);
    return result;
  }

  stop(): void {
    this.#pause();
    recording.delete(this);
    if (recording.size === 0) hook?.disable();
  }

  /** Notes that another tool gets a part of the context. Until then, all edits are this tool's. */
  share(): void {
    if (this.#isShared) return;
    this.collect();
    this.#isShared = true;
    if (this.#separates && active !== this) this.#last = undefined;
  }

  /** Adds the edits since the last comparison to `edits`. */
  collect(): void {
    if (!this.#last) return;
    const isCertain = !this.#isShared || this.#separates;
    for (const edit of describe(editsSince(this.#last), this.#last, isCertain)) this.edits.push(edit);
    this.skip();
  }

  /** Leaves out the edits that have not been collected, because other code made them. */
  skip(): void {
    this.#last &&= copyOf(this.context);
  }

  /** True while the hooks tell this tool's edits from those of other tools. */
  get #separates(): boolean {
    return this.#isShared && this.#isHooked && this.#msLeft > 0 && recording.has(this);
  }

  #pause(): void {
    this.collect();
    this.#last = undefined;
  }

  #resume(): void {
    const began = performance.now();
    this.#last ??= copyOf(this.context);
    // `#pause` reads the context twice more, so the measured time counts three times.
    this.#msLeft -= 3 * (performance.now() - began);
  }

  /** Is called when the event loop begins or stops running this tool's callbacks. */
  #switch(isEntering: boolean): void {
    if (!this.#separates) return;
    try {
      if (isEntering) this.#resume();
      else this.#pause();
    } catch {
      // An error in a hook would end the process. The try gets it when it reads its context at the end.
      this.#msLeft = 0;
    }
  }

  static #createHook(): AsyncHook {
    const { createHook, executionAsyncResource } = builtin("node:async_hooks");
    return createHook({
      init(_id, _type, _trigger, resource) {
        const owner = scope.get();
        if (!owner || !recording.has(owner)) return;
        owners.set(resource, owner);
        owner.#isHooked = true;
      },
      before() {
        const owner = owners.get(executionAsyncResource());
        if (owner === active) return;
        if (active) active.#switch(false);
        active = owner;
        if (active) active.#switch(true);
      },
    });
  }
}
