// Decides what the next journal write of a run contains, and whether that write also parks the execution. Parking in
// the same write saves a request.
//
// A *need* is what a blocked branch of the handler waits for. Its *sources* are the sleeps, backoffs, children and
// topics that can end that wait.
import type { Wire } from "../api/types.js";
import { fitted } from "../core/codec.js";
import { doublingMs } from "../core/time.js";
import { unstoredReason } from "./bugs.js";
import { effectLeft } from "./ending.js";
import { isFinalError, type NewEntry, refusalEntry } from "./entries.js";
import type { RunState } from "./state.js";
import type { Need, Source } from "./waiters.js";

/** The most sources that a park names to operators. */
const AWAITED_MAX = 10;

export interface Write {
  entries: NewEntry[];
  park?: Wire["StepPark"];
}

/** Returns true if the server may end the lease with this write, because it parks or restarts. */
export const mayEndLease = ({ entries, park }: Write): boolean =>
  park !== undefined || entries.some(({ floor }) => floor !== undefined);

/** Returns the next write, if there is one. Every branch that can run must have run. */
export function nextWrite(state: RunState): Write | undefined {
  if (state.bodies.isEmpty) {
    for (const error of state.failures.release()) state.writes.push(error);
  }
  const entries = state.writes.takeBatch();

  // The final error of a refused child or sleep ends the wait for it, so that write must not park.
  const mayWait = state.isIdle && state.writes.isEmpty && !entries.some(isFinalError);
  const park = mayWait ? parkOrSuspend(state, entries.length) : undefined;
  return entries.length > 0 || park ? { entries, park } : undefined;
}

const sourcesOf = (need: Need): Source[] => ("sources" in need ? need.sources : []);

/** Returns the earliest time for which a branch waits. */
export function wakeAt({ waiters, journal }: RunState): number | undefined {
  const sources = waiters.needs.flatMap((need) => (need.need === "any" ? need.sources : []));
  const times = sources.map(({ kind, name }) => (kind !== "message" && journal.wakeAt(name)) || Infinity);
  const earliest = times.reduce((a, b) => Math.min(a, b), Infinity);
  return earliest === Infinity ? undefined : earliest;
}

/** Returns the park of an idle run whose write has `written` entries, unless the run suspends instead. */
function parkOrSuspend(state: RunState, written: number): Wire["StepPark"] | undefined {
  const { journal } = state;
  const waits = state.waiters.needs.filter(({ need }) => need !== "turn" && need !== "write");

  // A suspension must be the only wait. Backoffs are the exception: the run parks for them first.
  const suspension = waits.find((need) => need.need === "suspension");
  if (suspension) {
    if (waits.filter((need) => sourcesOf(need)[0]?.kind !== "error").length > 1) {
      const reason =
        `step ${JSON.stringify(suspension.step)} suspends the execution, ` +
        "so it cannot run in parallel with another wait; move one of them into a child";
      return void state.end({ type: "misuse", reason });
    }
    if (waits.length === 1) {
      // The suspension ends the lease, so all queued entries must be stored before it.
      if (written === 0) state.waiters.allowSuspension();
      else state.waiters.deferSuspension();
      return undefined;
    }
  }

  const sources = waits.flatMap(sourcesOf).filter(({ kind, name }) => kind !== "spawn" || !journal.endedBy(name));
  const open = [...new Map(sources.map((source) => [`${source.kind} ${source.name}`, source])).values()];
  if (open.every(({ kind, name }) => kind === "message" && journal.closedTopics.has(name))) {
    const reason = open[0]
      ? `the handler waits on the closed topic ${JSON.stringify(open[0].name)}; ` +
        "receive before steps.close, or set a timeout"
      : `the handler awaits a step that it already gave up on (${[...journal.givenUp.keys()].join(", ")}); ` +
        "give the step a new name";
    // A new name would repeat an effect that is left.
    return void state.end((!open[0] && effectLeft(state)) || { type: "misuse", reason });
  }

  // The server ends the park when the journal reaches a length. Any new entry may end a wait, except that a lone
  // `all` needs one for each open child.
  const more = waits.length === 1 && waits[0]!.need === "all" ? open.length : 1;
  return {
    until_length: journal.length + written + more,
    wake_at: wakeAt(state),
    waits_for: open.slice(0, AWAITED_MAX),
  };
}

/** Narrows a refused write down to one entry, and fails or parks its step. Returns false if it has no step. */
export function refuse(state: RunState, entries: NewEntry[], reason: string): boolean {
  const [{ kind, name, category, took_ms } = {}] = entries;
  if (entries.length > 1) {
    state.writes.retryOneByOne(entries);
  } else if (!name) {
    return false;
  } else if (kind === "result" && took_ms !== undefined) {
    state.endForOperator(unstoredReason(name, reason));
  } else if (category === "step_refused") {
    state.end({
      type: "misuse",
      reason: `neither the result nor the error of step ${JSON.stringify(name)} can be stored: ${reason}`,
    });
  } else {
    state.writes.replaceRefused(refusalEntry(state.lease, name, reason));
  }
  return true;
}

/** Returns the pause after a misuse or a bug, which doubles with each `earlier` one in a row up to an hour. */
export const misusePauseMs = (earlier: number): number => doublingMs(earlier, 1000, 3_600_000);

/**
 * Returns the write that parks an execution for a mistake in its handler's code. No new entry ends that park, only its
 * timer or an operator.
 */
export function misuseWrite({ journal }: { journal: { misuses: number } }, reason: string, hasTimer = true): Write {
  const sleep_ms = hasTimer ? misusePauseMs(journal.misuses) : undefined;
  return {
    entries: [{ kind: "error", reason: fitted(reason, 4096), category: "step_misused", sleep_ms }],
    park: { until_length: Number.MAX_SAFE_INTEGER, waits_for: [{ kind: "error", name: "" }] },
  };
}
