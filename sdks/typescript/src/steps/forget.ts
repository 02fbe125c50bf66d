// Decides which steps run again after the handler has failed.
//
// A stored failure would fail every retry and replay in the same way. So the run's last write *forgets* the failures
// that ended the handler. A failure stays if the workflow has already acted on it, with a fallback or a step that
// `undoes` another.
import { withUndelivered } from "./bugs.js";
import { forgetEntries } from "./entries.js";
import type { RunState } from "./state.js";
import { saveUnreadWait } from "./wait.js";

/** Queues what makes a later run repeat the failed steps that the handler has raised, or has not got to see. */
export async function forgetFailures(state: RunState): Promise<void> {
  const { steps, givenUp } = state.journal;
  const { failures, fallbacks } = state;
  const failed = fallbacks.withoutCompensated(
    fallbacks.withoutHandled(withUndelivered(state, failures.takeToForget())),
  );

  // A forgotten step that others have followed may come before the wait. Its next outcome may change what the wait
  // asks for, so the old votes must not count.
  if (![...failed].some((name) => fallbacks.wasFollowed(name))) await saveUnreadWait(state);

  // A `gave_up` entry says that the handler stopped waiting for a step. Only other SDKs write those. Forgetting the
  // entry lets the step continue, unless a fallback has acted in its place.
  for (const [name, { seq, error }] of givenUp) {
    const hasFallback = error
      ? !failed.has(name)
      : [...steps].some(([other, step]) => other !== name && step.seq > seq);
    if (!hasFallback) state.push({ kind: "forget", of: seq });
    // The engine skips the undo of a forgotten result.
    if (steps.get(name)?.kind === "result") failed.delete(name);
  }
  for (const entry of forgetEntries(failed)) state.push(entry);
}
