// Drives one run of a handler with steps: sends its writes one at a time, parks it, and returns its outcome.
//
// Each *run* of a handler starts at its first line. A *body* is the function that a step runs, and a *branch* is one of
// the promises that a handler awaits at the same time. *News* are the entries that others add to the journal: messages,
// the ends of children, and proof that a time has come.
//
// 1. The worker loads the journal and calls `drive`, which starts the handler.
// 2. A step looks for its name in the journal. If there is no outcome, it runs its body or queues an entry, and then
//    blocks with a `Need`.
// 3. The driver sends the queued entries, one write at a time. It adds each answer to the journal, and wakes the steps
//    that it concerns.
// 4. Steps return one at a time in the journal's order, so that a race has the same winner in every run.
// 5. If all branches need news, the last write also *parks* the execution: its promises never settle, and its slot is
//    free. If the handler ends, the driver stores the remaining entries and returns the outcome.
//
// The Rust and Python SDKs use the same names for these files and types, so change all three together.
//
//   the kinds of steps   api, tries, one-try, body, keys, children, asks, choice, close, wait, suspend, transact
//   one call of a step   site
//   the state of a run   state, with one type in each of names, writes, waiters, order, bodies, holds, pending-choices,
//                        failures, fallbacks, abandoned, defaults and actor-run
//   the driver           driver, plan, entries, adoption
//   the end of a run     ending, forget, bugs
//   stored entries       journal, cache
//
// JavaScript cannot cancel a promise, so this SDK writes `gave_up` entries only when it parks for an abandoned step.
// Nor can it see what else a branch awaits, so it has no `parking` rules beyond `holds`. `wait` has the API that the
// other SDKs define outside their steps.
import type { Wire } from "../api/types.js";
import { type Encoded, toBase64 } from "../core/codec.js";
import { isBeyondKey, isDenied, isOutage, isRefused, messageOf } from "../core/errors.js";
import { nextTurn } from "../core/time.js";
import { clearTimeout, performance, setTimeout } from "../core/timers.js";
import type { Lease } from "../worker/lease.js";
import { failure, isExcused, LEAVE, type Outcome } from "../worker/outcome.js";
import { checkAdoption, findAdoption } from "./adoption.js";
import { Steps } from "./api.js";
import { forgetBugs } from "./bugs.js";
import { type Cache, nextPage, readEntries } from "./cache.js";
import { logUnreadMessages, observe, unlessOutcomeIsLeft } from "./ending.js";
import type { NewEntry } from "./entries.js";
import { forgetFailures } from "./forget.js";
import type { Entry, Journal } from "./journal.js";
import { mayEndLease, misuseWrite, nextWrite, refuse, wakeAt, type Write } from "./plan.js";
import { RunState, type Settings, type Stop } from "./state.js";
import { ANY_CHANGE } from "./waiters.js";

/** The time between two looks for news while a body runs. */
const NEWS_MS = 500;

const isNews = ({ kind }: Entry | NewEntry) => kind === "ended" || kind === "message" || kind === "woke";

/** Runs a handler through `start` until it ends or parks, and returns the outcome to report. */
export async function drive(
  lease: Lease,
  journal: Journal,
  cache: Cache,
  start: (steps: Steps, state: RunState) => Promise<Encoded>,
  settings: Settings,
): Promise<Outcome> {
  const driver = new Driver(lease, cache);
  let state: RunState, stop: Stop;
  // While steps run, a call waits for room in a full store, because its error would fail a step.
  lease.waitsForRoom = true;
  // Forgotten steps may never run again, so readers of the output stream must be told to drop their frames.
  if (lease.task.attempt_index > 0) lease.frames.voidLabels = journal.voidLabels();

  do {
    state = new RunState(lease, journal, settings);
    lease.beginRun(state);
    void observe(state, () => start(new Steps(state), state));
    stop = unlessOutcomeIsLeft(state, await driver.advance(state));
    if (stop.type === "rerun") await lease.endRun();
  } while (stop.type === "rerun");

  if (["complete", "fail", "restart"].includes(stop.type)) state.rejections.close();
  if (stop.type === "complete") logUnreadMessages(state);

  let outcome: Outcome;
  if (stop.type === "misuse") {
    const cause = stop.failed ? "A step has failed" : "The handler misuses steps";
    lease.log.error(`${cause}, so the execution is parked until you deploy a fix: ${stop.reason}`);
    settings.testing?.onMisuse(stop.reason);
    const write = misuseWrite(state, stop.reason, !stop.isUnstored);
    if (stop.failed) write.entries.unshift(...forgetBugs(state, stop.failed));
    write.entries.unshift(...(stop.givesUp ?? []).map((name): NewEntry => ({ kind: "gave_up", name })));
    outcome = (await driver.write(state, write)) ?? LEAVE;
  } else if (stop.type === "restart") {
    // The entries below the floor are deleted. It is as high as it can be without losing an untaken message.
    const entries: NewEntry[] = [{ kind: "forget", floor: journal.nextFloor(), value: stop.value }];
    outcome = (await driver.write(state, { entries })) ?? LEAVE;
  } else {
    outcome = stop;
  }

  if (outcome.type !== "complete") cache.put(lease, journal);
  lease.waitsForRoom = false;
  driver.handOver?.();
  return outcome;
}

/** A look for news. Only the driver's loop applies it, so that the journal never changes under a write. */
interface News {
  timer: NodeJS.Timeout;
  apply?: () => Outcome | void;
}

class Driver {
  /** Tells the next run of this execution that it need no longer wait for the journal to return to the cache. */
  handOver?: () => void;
  #news?: News;
  #hasCheckedAdoption = false;

  constructor(
    private readonly lease: Lease,
    private readonly cache: Cache,
  ) {}

  /** Writes or waits, until the run has a reason to stop and all its entries are stored. */
  async advance(state: RunState): Promise<Stop> {
    // Set once a write or a read has ended the run. After that, results are written only if the execution was cancelled
    // or has expired, because the server then still accepts them for a while.
    let broken: Outcome | undefined;
    for (;;) {
      // After a turn of the event loop, every branch that can run has run.
      await nextTurn();
      if (state.failures.endRaising()) {
        state.startBodies();
        continue;
      }

      const write = broken && !this.lease.hasEnded ? undefined : nextWrite(state);
      const apply = write || state.stop ? undefined : this.#news?.apply;
      if (write || apply) {
        this.#dropNews();
        const outcome = write ? await this.write(state, write) : apply?.();
        if (outcome) state.break((broken = outcome));
        continue;
      }

      if (state.stop) {
        this.#dropNews();
        // A body cannot be dropped, so it keeps the slot until it ends.
        if (!state.hasBodies) {
          if (broken || !state.failures.mustForget) return state.stop;
          // This comes first, because a task that returns to the queue must forget no step.
          if (state.stop.type === "fail" && (await isExcused(this.lease, state.stop))) return LEAVE;
          await forgetFailures(state);
          continue;
        }
      }

      if (state.isWaiting && !this.#news) this.#listen(state);
      // The worker warns of a run that spends a long time outside any step or wait.
      const isOutsideSteps = !state.isWaiting && !state.hasBodies && state.holds.count === 0;
      if (isOutsideSteps) this.lease.quietSince = performance.now();
      await state.changed();
      this.lease.quietSince = Infinity;
    }
  }

  #dropNews(): void {
    clearTimeout(this.#news?.timer);
    this.#news = undefined;
  }

  /** Looks for news after a pause, for a run that waits but cannot park. */
  #listen(state: RunState): void {
    const look = async () => {
      const due = wakeAt(state);
      try {
        if (due !== undefined && (await this.lease.repeat(this.lease.host.connection.now)) >= due) {
          // An entry must prove that the time has come.
          news.apply = () => state.push({ kind: "woke" });
        } else {
          const entries = await readEntries(this.lease, state.journal.length);
          news.apply = () => this.#learn(state, entries, state.journal.length);
        }
      } catch (error) {
        news.apply = () => this.#leave(error);
      }
      // Wake the driver's loop, which applies the news.
      state.touch();
    };

    // Look just after the next wake time, or after `NEWS_MS` at most. If that time has passed here but not on the
    // server, `Math.abs` makes the pause as long as the time since then, so the pauses double.
    const pauseMs = Math.min(NEWS_MS, Math.abs((wakeAt(state) ?? Infinity) - this.lease.now()) + 2);
    const news: News = (this.#news = { timer: setTimeout(() => void look(), pauseMs) });
  }

  /** Sends a write and learns its answer. Returns an outcome if the run is over. */
  async write(state: RunState, write: Write): Promise<Outcome | undefined> {
    const { lease } = this;
    // No step moves during a write that may end the lease, because a body could then run without one.
    state.isFrozen = mayEndLease(write);
    if (state.isFrozen) {
      this.handOver = this.cache.announce(lease);
      // Frames from outside a step would be lost with the lease.
      await lease.frames.settle();
    }

    let answer: Wire["StepsWritten"];
    try {
      answer = await lease.writer.write(write, state.journal.length);
    } catch (error) {
      const outcome = this.#refused(state, write, error);
      if (outcome) state.replaceStop(outcome);
      this.#thaw(state);
      state.waiters.wake(ANY_CHANGE);
      return outcome;
    }

    restoreValues(answer.items, write.entries);
    const adopted = this.#adoptionToCheck(answer.items, write);
    if (adopted) await checkAdoption(lease, adopted);
    if (answer.outcome === "parked") {
      state.park();
      state.learn(answer.items);
      lease.lose("parked");
      return { type: "parked" };
    }

    this.#thaw(state);
    state.learn(answer.items);
    try {
      // The answer holds only one page of new entries.
      while (state.journal.length < answer.length) {
        const outcome = this.#learn(state, await nextPage(lease, state.journal.length), answer.length);
        if (outcome) return outcome;
      }
    } catch (error) {
      return this.#leave(error);
    }
    return undefined;
  }

  /** Returns at most one adoption in a run, because each check costs a read. */
  #adoptionToCheck(items: Entry[], write: Write): Entry | undefined {
    // The check warns of a child whose payload was stored before encryption was on, so it needs a codec with layers.
    if (this.#hasCheckedAdoption || this.lease.codec.layers.length === 0) return undefined;
    const adopted = findAdoption(items, write.entries);
    this.#hasCheckedAdoption = adopted !== undefined;
    return adopted;
  }

  /**
   * Adds entries from a read to the journal. A read does not check the lease, so a step entry after the `seq` `written`
   * must be another worker's, and shows that the lease is lost.
   */
  #learn(state: RunState, entries: Entry[], written: number): Outcome | undefined {
    if (entries.every((entry) => entry.seq <= written || isNews(entry))) return void state.learn(entries);
    this.lease.lose("lease_lost");
    return LEAVE;
  }

  /** Lets steps continue after a write that might have ended the lease, but has not. */
  #thaw(state: RunState): void {
    state.thaw();
    this.handOver?.();
  }

  /**
   * Decides what follows a failed write. Returns `undefined` if the run goes on, with only the bad entry's step failed.
   */
  #refused(state: RunState, write: Write, error: unknown): Outcome | undefined {
    const reason = messageOf(error);
    // The API key may lack the right to a child or an undo. That fails the step, because the next run would repeat the
    // body and be refused again.
    const isForContent = isBeyondKey(error) && write.entries.some(({ child, undo }) => child ?? undo);
    if (this.lease.isLost || isOutage(error) || (isDenied(error) && !isForContent)) return this.#leave(error);
    if (isRefused(error, "retention_limit_exceeded")) {
      return failure(`the journal is full; shorten it with steps.restart: ${reason}`, "step_refused", true);
    }
    if (refuse(state, write.entries, reason)) return undefined;
    return failure(`the server rejected a write to the journal: ${reason}`, "step_refused", false);
  }

  #leave(error: unknown): Outcome {
    if (!this.lease.isLost)
      this.lease.log.warn(`Cannot access the journal, so the task will return to the queue: ${messageOf(error)}`);
    return LEAVE;
  }
}

/** Puts the values of a write into its answer, which omits them. Apart from news, both have the same entries. */
function restoreValues(items: Entry[], written: NewEntry[]): void {
  const own = written.filter((entry) => !isNews(entry));
  for (const [at, item] of items.filter((item) => !isNews(item)).entries()) {
    const value = own[at]?.value;
    if (typeof value === "object") item.value_base64 = toBase64(value);
    else item.value = value;
    item.undo = own[at]?.undo;
  }
}
