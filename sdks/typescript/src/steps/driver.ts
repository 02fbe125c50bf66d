// Drives one run of a handler with steps: sends its writes one at a time, parks it, and returns its outcome.
//
//   steps    check the journal, queue entries and state their needs      steps, run, attempt, children, choice, wait
//   state    holds the queue and the needs; the plan reads them          state, site, plan
//   driver   plans a write whenever the handler has come to rest         driver, ending, bugs, cache
//   order    hands the outcomes to the handler, one at a time            order
//   journal  folds entries into the outcome of each name                 journal
import type { Wire } from "../api/types.js";
import { type Encoded, toBase64 } from "../core/codec.js";
import { isBeyondKey, isDenied, isOutage, isRefused, messageOf } from "../core/errors.js";
import { nextTurn } from "../core/time.js";
import { clearTimeout, performance, setTimeout } from "../core/timers.js";
import type { Lease } from "../worker/lease.js";
import { failure, isExcused, LEAVE, type Outcome, postpone } from "../worker/outcome.js";
import { checkAdoption, findAdoption } from "./adoption.js";
import { forgetBugs } from "./bugs.js";
import { type Cache, nextPage, readEntries } from "./cache.js";
import { forgetFailures, logRemains, observe } from "./ending.js";
import type { Entry, Journal } from "./journal.js";
import { misuseWrite, nextWrite, refuse, wakeAt, type Write } from "./plan.js";
import { type NewEntry, type Settings, State, type Stop } from "./state.js";
import { Steps } from "./steps.js";

/** The time between two looks for news while a body runs. */
const NEWS_MS = 500;

const isNews = ({ kind }: Entry | NewEntry) => kind === "ended" || kind === "message" || kind === "woke";

export async function drive(
  lease: Lease,
  journal: Journal,
  cache: Cache,
  start: (steps: Steps, state: State) => Promise<Encoded>,
  settings: Settings,
): Promise<Outcome> {
  const driver = new Driver(lease, cache);
  let state: State, stop: Stop;
  lease.waitsForRoom = true;
  if (lease.task.attempt_index > 0) lease.frames.voidLabels = journal.voidLabels();
  do {
    state = new State(lease, journal, settings);
    lease.beginRun(state);
    void observe(state, () => start(new Steps(state), state));
    stop = await driver.advance(state);
    if (stop.type === "rerun") await lease.endRun();
  } while (stop.type === "rerun");
  if (["complete", "fail", "restart"].includes(stop.type)) state.rejections.close();
  if (stop.type === "complete") logRemains(state);
  let outcome: Outcome;
  if (stop.type === "misuse") {
    const cause = stop.failed ? "A step has failed" : "The handler misuses steps";
    lease.log.error(`${cause}, so the execution is parked until you deploy a fix: ${stop.reason}`);
    settings.testing?.onMisuse(stop.reason);
    const write = misuseWrite(state, stop.reason);
    if (stop.failed) write.entries.unshift(...forgetBugs(state, stop.failed));
    outcome = (await driver.write(state, write, true)) ?? LEAVE;
  } else if (stop.type === "restart") {
    const entries: NewEntry[] = [{ kind: "forget", floor: journal.nextFloor(), value: stop.value }];
    outcome = (await driver.write(state, { entries }, true)) ?? LEAVE;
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
  /** Lets the next run of this execution have the journal. */
  handOver?: () => void;
  #news?: News;
  #hasCheckedAdoption = false;

  constructor(
    private readonly lease: Lease,
    private readonly cache: Cache,
  ) {}

  async advance(state: State): Promise<Stop> {
    for (let broken: Outcome | undefined; ;) {
      await nextTurn();
      if (state.isRaising) {
        state.isRaising = false;
        state.startBodies();
        continue;
      }
      const write = broken && !this.lease.hasEnded ? undefined : nextWrite(state);
      if (write || state.stop || this.#news?.apply) {
        const apply = !write && !state.stop ? this.#news?.apply : undefined;
        clearTimeout(this.#news?.timer);
        this.#news = undefined;
        const outcome = write ? await this.write(state, write, write.park !== undefined) : apply?.();
        if (outcome) state.break((broken = outcome));
        if (write || apply) continue;
        // A body cannot be dropped, so it keeps the slot until it ends.
        if (!state.hasBodies) {
          if (broken || !state.raised) return state.stop!;
          // This comes first, because a task that returns to the queue must forget no step.
          if (state.stop?.type === "fail" && (await isExcused(this.lease, state.stop))) return LEAVE;
          await forgetFailures(state);
          continue;
        }
      }
      if (state.isWaiting && !this.#news) this.#listen(state);
      const isQuiet = !state.isWaiting && !state.hasBodies && state.holds === 0;
      if (isQuiet) this.lease.quietSince = performance.now();
      await state.changed();
      this.lease.quietSince = Infinity;
    }
  }

  /** Looks for news after a pause, for a run that waits but cannot park. */
  #listen(state: State): void {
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
      state.touch();
    };
    // If the server's clock lags, the pauses double from the time that was due.
    const pauseMs = Math.min(NEWS_MS, Math.abs((wakeAt(state) ?? Infinity) - this.lease.now()) + 2);
    const news: News = (this.#news = { timer: setTimeout(() => void look(), pauseMs) });
  }

  /** Sends a write and learns its answer. Returns an outcome if the run is over. */
  async write(state: State, write: Write, mayPark: boolean): Promise<Outcome | undefined> {
    const { lease } = this;
    lease.isParking = state.isFrozen = mayPark;
    if (mayPark) this.handOver = this.cache.announce(lease);
    // Frames from outside a step would be lost with the lease.
    if (mayPark) await lease.frames.settle();
    let answer: Wire["StepsWritten"];
    try {
      answer = await lease.writer.write(write, state.journal.length);
    } catch (error) {
      const outcome = this.#refused(state, write, error);
      state.stop = outcome ?? state.stop;
      this.#thaw(state);
      state.wake("");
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
    if (this.#hasCheckedAdoption || this.lease.codec.layers.length === 0) return undefined;
    const adopted = findAdoption(items, write.entries);
    this.#hasCheckedAdoption = adopted !== undefined;
    return adopted;
  }

  /** Learns what a read has found. No lease fences a read, and a step after `written` is that of a successor. */
  #learn(state: State, entries: Entry[], written: number): Outcome | undefined {
    if (entries.every((entry) => entry.seq <= written || isNews(entry))) return void state.learn(entries);
    this.lease.lose("lease_lost");
    return LEAVE;
  }

  #thaw(state: State): void {
    state.thaw();
    this.handOver?.();
  }

  #refused(state: State, write: Write, error: unknown): Outcome | undefined {
    const reason = messageOf(error);
    // A key may lack the right to a child or an undo. The next run would repeat the body, and be refused again.
    const isForContent = isBeyondKey(error) && write.entries.some(({ child, undo }) => child ?? undo);
    if (this.lease.isLost || isOutage(error) || (isDenied(error) && !isForContent)) return this.#leave(error);
    if (isRefused(error, "unavailable")) return postpone(this.lease, reason);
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

/** Puts the values of a write into its answer. All entries in it that are no news are this write's, in order. */
function restoreValues(items: Entry[], written: NewEntry[]): void {
  const own = written.filter((entry) => !isNews(entry));
  for (const [at, item] of items.filter((item) => !isNews(item)).entries()) {
    const value = own[at]?.value;
    if (typeof value === "object") item.value_base64 = toBase64(value);
    else item.value = value;
  }
}
