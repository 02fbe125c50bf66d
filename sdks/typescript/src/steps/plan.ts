// Decides what the next write of a run holds, and whether it parks.
import type { Wire } from "../api/types.js";
import { fitted, sizeOf } from "../core/codec.js";
import { type Need, type NewEntry, refusalEntry, type Source, type State } from "./state.js";

export const VALUE_BYTES_MAX = 8 << 20;
const ENTRIES_MAX = 256;
const SPAWNS_MAX = 96;
const AWAITED_MAX = 10;

export interface Write {
  entries: NewEntry[];
  park?: Wire["StepPark"];
}

/** Returns the next write, if there is one. Every branch that can run must have run. */
export function nextWrite(state: State): Write | undefined {
  if (state.bodies.size === 0) {
    for (const entry of state.finalErrors.values()) state.queue.push(entry);
    state.finalErrors.clear();
  }
  const entries = takeEntries(state);
  // The final error of a refused child or sleep ends the wait for it.
  const isFinal = (entry: NewEntry) => entry.kind === "error" && entry.sleep_ms === undefined;
  const mayWait = state.isIdle && state.queue.length === 0 && !entries.some(isFinal);
  const park = mayWait ? parkOrSuspend(state, entries.length) : undefined;
  return entries.length > 0 || park ? { entries, park } : undefined;
}

const sourcesOf = (need: Need): Source[] => ("sources" in need ? need.sources : []);

/** Returns the earliest time for which a branch waits. */
export function wakeAt({ needs, journal }: State): number | undefined {
  const sources = needs.flatMap((need) => (need.need === "any" ? need.sources : []));
  const times = sources.map(({ kind, name }) => (kind !== "message" && journal.wakeAt(name)) || Infinity);
  const earliest = times.reduce((a, b) => Math.min(a, b), Infinity);
  return earliest === Infinity ? undefined : earliest;
}

function takeEntries(state: State): NewEntry[] {
  const most = state.suspects > 0 ? 1 : ENTRIES_MAX;
  state.suspects = Math.max(0, state.suspects - 1);
  let spawns = 0;
  let bytes = 0;
  const end = state.queue.findIndex(({ kind, value, child, undo }, at) => {
    spawns += Number(kind === "spawn");
    bytes += sizeOf(value) + sizeOf(JSON.stringify(child)) + sizeOf(JSON.stringify(undo));
    return (
      at > 0 &&
      (at === most || spawns > SPAWNS_MAX || state.lease.codec.size(bytes, { inline: true }) > VALUE_BYTES_MAX)
    );
  });
  return state.queue.splice(0, end < 0 ? Infinity : end);
}

/** Returns the park of an idle run whose write has `written` entries, unless the run suspends instead. */
function parkOrSuspend(state: State, written: number): Wire["StepPark"] | undefined {
  const { journal } = state;
  const waits = state.needs.filter(({ need }) => need !== "turn" && need !== "write");
  const suspension = waits.find((need) => need.need === "suspension");
  if (suspension) {
    if (waits.filter((need) => sourcesOf(need)[0]?.kind !== "error").length > 1) {
      const reason =
        `step ${JSON.stringify(suspension.step)} suspends the execution, ` +
        "so it cannot run in parallel with another wait; move one of them into a child";
      return void state.end({ type: "misuse", reason });
    }
    if (waits.length === 1) {
      state.maySuspend = written === 0;
      return void state.wake("");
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
    return void state.end({ type: "misuse", reason });
  }
  const more = waits.length === 1 && waits[0]!.need === "all" ? open.length : 1;
  return {
    until_length: journal.length + written + more,
    wake_at: wakeAt(state),
    waits_for: open.slice(0, AWAITED_MAX),
  };
}

/** Narrows a refused write down to one entry, and fails the step of that entry. Returns false if it has no step. */
export function refuse(state: State, entries: NewEntry[], reason: string): boolean {
  const [{ name, category } = {}] = entries;
  if (entries.length > 1) {
    state.suspects = entries.length;
    state.queue.unshift(...entries);
  } else if (!name) {
    return false;
  } else if (category === "step_refused") {
    state.end({
      type: "misuse",
      reason: `neither the result nor the error of step ${JSON.stringify(name)} can be stored: ${reason}`,
    });
  } else {
    state.suspects++;
    state.queue.unshift(refusalEntry(state.lease, name, reason));
  }
  return true;
}

/** Returns the write that records a misuse. Only its time ends the park, and that doubles up to an hour. */
export function misuseWrite({ journal }: { journal: { misuses: number } }, reason: string): Write {
  const sleep_ms = Math.min(1000 * 2 ** journal.misuses, 3_600_000);
  return {
    entries: [{ kind: "error", reason: fitted(reason, 4096), category: "step_misused", sleep_ms }],
    park: { until_length: Number.MAX_SAFE_INTEGER, waits_for: [{ kind: "error", name: "" }] },
  };
}
