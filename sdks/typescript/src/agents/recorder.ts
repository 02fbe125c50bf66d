// Finds the edits that one of several parallel tools makes to their context.
//
// Async hooks show when a callback of the tool runs. The context is compared around each series of such callbacks.
import type { AsyncHook } from "node:async_hooks";
import { builtin } from "../core/node.js";
import { asyncScope } from "../core/scope.js";
import { performance } from "../core/timers.js";
import { type Copy, copyOf, editsSince } from "./copies.js";
import { describe, type OwnEdit } from "./overlaps.js";

/** The time that one try may spend on comparisons. A large context would otherwise slow down every await. */
const COMPARING_MS_MAX = 500;

const scope = asyncScope<Recorder>("recorder");
const owners = new WeakMap<object, Recorder>();
const recording = new Set<Recorder>();

let hook: AsyncHook | undefined;
let active: Recorder | undefined;

export class Recorder {
  readonly edits: OwnEdit[] = [];
  /** The context at the last comparison. None while other code runs. */
  #last?: Copy;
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
    // The pause reads the context twice more.
    this.#msLeft -= 3 * (performance.now() - began);
  }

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
