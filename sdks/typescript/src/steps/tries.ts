// Runs the body of a step until it has a result or a final error.
//
// Each round asks the journal what to do, and then runs one try. A try only queues its entry. The handler gets the
// outcome from the journal, so the first run sees the same as all later runs.
import { checkSize, encode, type Encoded, type Schema, parse, sizeOf } from "../core/codec.js";
import { checkStep, type Child, type StepDefaults, withoutUndefined } from "../core/task.js";
import type { StepName } from "./api.js";
import { type Body, currentBody, signalOf } from "./body.js";
import { FAIL_ON_PURPOSE, uncatchableBugs, Unstorable } from "./bugs.js";
import { type NewEntry, VALUE_BYTES_MAX } from "./entries.js";
import { stepKey } from "./keys.js";
import { OneTry, type Queued, refusedFrames, type Work } from "./one-try.js";
import { type Checked, RENAME, type Site, unfit } from "./site.js";
import { START } from "./waiters.js";

const REMEDY = `${RENAME}, or keep its schema compatible with stored results`;

/** One try of a step, as its body sees it. */
export interface Step {
  /** The name, with its scopes. */
  readonly name: string;
  /** The number of failed tries before this one. */
  readonly retryCount: number;
  /** Aborts at the step's timeout, and when the handler should stop. A body with an undo first gets the grace. */
  readonly signal: AbortSignal;
  /** Returns a key for outside services, as a UUID. All tries have the same key, also if a restore repeats the work. */
  idempotencyKey(): string;
}

/** A step as the SDK sees it. */
export interface RunningStep extends Step {
  /**
   * Returns a UUID that names the step within its execution. Stored data depends on its formula: it is the pointer of a
   * wait, the key of a transaction's row, and the idempotency key in an execution without a seed.
   */
  journalKey(): string;
}

/** The options of one `steps.run` or `steps.transact`. They override the `stepDefaults`. */
export interface RunOptions<T> extends StepDefaults {
  /** Reads the stored JSON, on the first run too. It may turn a text into a `Date`. */
  returns?: Schema<T>;
  /** Names the execution that reverses this step if the handler ends without success. */
  undo?: (value: T) => Child;
  /** Names an earlier step of this scope that this one reverses. The commit of this result drops that step's undo. */
  undoes?: StepName;
}

/** A try that has begun. */
export interface Try {
  step: RunningStep;
  body: Body;
}

/** Returns the stored outcome of a step. Without one, `work` makes its `result` entry. */
export function run<T>(site: Site, options: RunOptions<T>, work: Work, { isShielded = false } = {}): Promise<T> {
  const { returns, undo, undoes, ...own } = options;
  if (!site.hasEnded) checkStep(own, "A step");
  if (!site.hasEnded && undoes !== undefined) checkReversal(site, options);
  if (undoes !== undefined) site.state.fallbacks.noteReversal(site.name, String(undoes));
  if (undo) {
    site.state.bodies.noteUndo();
    site.state.abandoned.noteRisk(site.name);
  }

  const stored = site.state.journal.steps.get(site.name);
  // Each run passes through all stored steps, so they get a fast path. A result with `of` belongs to a `receive`.
  if (stored?.kind === "result" && !stored.of && !site.state.journal.givenUp.has(site.name)) {
    // Each run passes all stored steps, so they take the shortest way.
    site.reach(stored);
    return site.decode(stored.value, returns, REMEDY);
  }

  const once = (next: Try) => {
    warnOfOtherPath(site);
    if (own.retries === undefined) warnOfTaskRetries(site);
    return new OneTry(site, next, { ...site.state.settings.stepDefaults, ...withoutUndefined(own) }).make(work);
  };
  return repeat(site, returns, once, { isShielded: isShielded || !!undo || undoes !== undefined });
}

/**
 * Checks the option `undoes` before the body runs. If the server refused the result afterwards, the workflow would
 * fail, and start the very undo that this step has replaced.
 */
function checkReversal<T>(site: Site, { undo, undoes }: RunOptions<T>): void {
  const name = String(undoes);
  const { journal, names } = site.state;
  const step = names.has(name) ? journal.steps.get(name) : undefined;
  const hasSucceeded = step?.kind === "result" || (step?.kind === "child" && step.endedBy && !step.failure);
  if (undo) {
    site.misuse("undo and undoes cannot be combined; pass only one");
  } else if (!hasSucceeded) {
    site.misuse(
      `undoes refers to ${JSON.stringify(name)}, which has no result in this run; ` +
        "name a step in the same scope that has already returned",
    );
  }
}

/** Warns only when a body runs, because a handler may declare `steps` just to reach the `ctx` after it. */
function warnOfTaskRetries({ state: { settings, lease } }: Site): void {
  if (settings.taskRetries === undefined) return;
  lease.host.warnOnce(
    `retries: ${settings.taskRetries} on the task ${lease.task.execution_kind} does not apply to its steps; ` +
      "set stepDefaults: { retries } too.",
  );
}

/** Warns of a stored step that this run skips, which is a sign of code that differs between runs. */
function warnOfOtherPath(site: Site): void {
  const passed = site.state.order.passedOver();
  if (passed === undefined) return;
  site.state.warnOnce(
    "path",
    `The ${site.label} starts, but this run skipped the stored step ${JSON.stringify(passed)}; unless you removed ` +
      "that step, the runs take different paths. Race only steps, and use the step's own timeout option.",
  );
}

/** Calls `once` for each try, until the journal has the outcome of the step. */
export async function repeat<T>(
  site: Site,
  returns: Schema<T> | undefined,
  once: (next: Try) => Promise<Queued>,
  kind: Pick<Body, "isShielded">,
): Promise<T> {
  for (let queued: Queued | undefined; ;) {
    const next = await site.until(() => nextTry(site, queued, kind));
    if ("step" in next) queued = await once(next);
    else if (queued && site.state.settings.testing?.rerun) return site.end({ type: "rerun" });
    else return site.decode(next.stored, returns, REMEDY);
  }
}

/** Finds the outcome of a step, or begins its next try. */
function nextTry(
  site: Site,
  queued: Queued | undefined,
  kind: Pick<Body, "isShielded">,
): Checked<Try | { stored: Encoded }> {
  const { state, name } = site;
  const stored = state.journal.steps.get(name);
  if (stored && stored.kind !== "backoff") {
    state.holds.releaseBackoff(name);
    if (stored.kind === "failed" && stored.isBug && uncatchableBugs(state).includes(name)) {
      const reason = `step ${JSON.stringify(name)} needs a code fix; ${FAIL_ON_PURPOSE}: ${stored.failure.reason}`;
      state.end({ type: "misuse", reason, failed: [] });
      return { need: "write", name };
    }
    if (stored.kind !== "result" || stored.of) throw unfit(name, stored);
    site.reach(stored);
    return { value: { stored: stored.value } };
  }

  if (queued?.type === "outcome") return { need: "write", name };
  // A backoff counts as a wait before it is stored, so that its entry and the park can share a write.
  const isQueued = queued?.type === "backoff" && queued.errors !== stored?.errors;
  if (isQueued || (stored && !stored.endedBy)) return { need: "any", sources: [{ kind: "error", name }] };
  if (!state.mayStartBody && !(kind.isShielded && state.order.admitShielded())) return START;

  state.holds.releaseBackoff(name);
  const { execution_id, created_at } = state.lease.task;
  const generation = state.journal.generation(name);
  const journalKey = () => stepKey(execution_id, created_at, generation.seq, name);
  state.fallbacks.mark();
  const body = state.beginBody(kind);
  const step = {
    name,
    retryCount: (state.journal.parkedSteps.get(name) ?? 0) + (stored?.errors ?? 0),
    idempotencyKey: () => state.lease.keySeed?.key(name, generation.forgottenResults) ?? journalKey(),
    journalKey,
    get signal() {
      state.lease.mayHaveNoticed = true;
      return signalOf(body);
    },
  };
  return { value: { step, body } };
}

/** Encodes a body's value. Throws `Unstorable` if it cannot be stored. */
export function encodeValue(site: Site, value: unknown): Encoded {
  try {
    const encoded = encode(value, "the value");
    checkSize("the value", site.state.lease.codec.size(sizeOf(encoded)), VALUE_BYTES_MAX);
    return encoded;
  } catch (error) {
    throw new Unstorable(error);
  }
}

/**
 * Returns the `result` of a value, once the frames before it are durable. Every run must be able to read it.
 * It returns a promise only if it must wait, because each promise passes the hooks of `AsyncLocalStorage`.
 */
export function resultEntry<T>(site: Site, value: Encoded, options: RunOptions<T>): NewEntry | Promise<NewEntry> {
  const { lease } = site.state;
  const body = currentBody();
  if (body) body.hasFinished = !signalOf(body).aborted || lease.isLapseUnnoticed;

  const entry: NewEntry = { kind: "result", name: site.name, value };
  if (options.undoes !== undefined) entry.names = [String(options.undoes)];
  const needsReading = !!options.returns || !!options.undo || typeof value === "object";
  const finish = () => (needsReading ? readBack(site, entry, options) : entry);
  if (lease.frames.isFlushed) return finish();

  return lease.frames.flush().then(finish, (error: unknown) => {
    // The stream ends with the execution, but the undo is still needed.
    if (!lease.hasEnded) throw refusedFrames(error);
    return finish();
  });
}

/** Checks that a later run can read the value of a `result`, and adds the step's undo. */
async function readBack<T>(site: Site, entry: NewEntry, { returns, undo }: RunOptions<T>): Promise<NewEntry> {
  const { value } = entry;
  try {
    const { defaults } = site.state;
    const subject = "the value, read back from its stored form,";
    const read = returns ? await defaults.read(value, returns, subject, site.name) : (parse(value, subject) as T);
    // The undo may contain a generated default.
    defaults.queue();
    if (undo) entry.undo = undo(read).request;
    if (undo && !entry.undo) throw new TypeError("undo must return child(task, payload)");
    checkSize("the undo", site.state.lease.codec.size(sizeOf(JSON.stringify(entry.undo))), 64 << 10);
    return entry;
  } catch (error) {
    throw new Unstorable(error);
  }
}
