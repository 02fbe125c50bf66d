// Implements `steps.spawn`, `steps.call` and `steps.all`. A `spawn` entry in the journal makes the server create the
// child exactly once, and the server appends an `ended` entry with the child's outcome.
import { type Encoded, type Schema, Unserializable } from "../core/codec.js";
import { messageOf, StepFailed } from "../core/errors.js";
import { childPolicy, type Policy, request, type Task, type TaskLike, toTask } from "../core/task.js";
import { traceContext } from "../core/telemetry.js";
import { type Duration, epochMs, ifNegative, toMs } from "../core/time.js";
import { type Branch, cause } from "./choice.js";
import { type NewEntry, refusalEntry } from "./entries.js";
import type { Journal } from "./journal.js";
import { type Checked, failed, Misuse, Site, unfit, Watched } from "./site.js";
import type { Source } from "./waiters.js";

/** The options of a child. It has its parent's lane, priority, group, budgets and quota unless it names its own. */
export interface SpawnOptions extends Policy {
  /** Lets the child run on when its parent ends without success. */
  detached?: boolean;
  /** Starts it after this time, or at this time. */
  delay?: Duration | Date;
}

/** A child, for `steps.all` and `steps.first`. */
export interface Spawned<Out = unknown> extends Branch<Out> {
  /** Waits for its end, and returns its result. */
  result(): Promise<Out>;
}

/** Awaiting it waits until the child exists, not until it ends. */
export type Spawning<Out> = Spawned<Out> & Promise<Spawned<Out> & { readonly id: string }>;

/** The advice in the error for a child's result that does not fit its schema. */
export const CHILD_REMEDY = "make the child return the output type that its task declares";

export function spawn<Out>(
  site: Site,
  task: TaskLike<unknown, Out>,
  payload: unknown,
  options: SpawnOptions,
): Spawning<Out> {
  const { output, policy: declared } = toTask(task);
  if (options.orderedBy ?? declared.orderedBy) site.state.actor.noteMessage(site.name);
  return spawnChild(site, output, () => childEntry(site, toTask(task), payload, options));
}

type ChildEntry = Pick<NewEntry, "child" | "undo" | "delayMs">;

function childEntry(site: Site, task: Task, payload: unknown, options: SpawnOptions): ChildEntry {
  const { detached, delay, ...policy } = options;
  const { lease } = site.state;
  const child = { ...request(task, payload, childPolicy(policy), lease.codec), detached };
  const { group = task.policy.group } = policy;
  // Without the member, the child would inherit its parent's group.
  if (group === null) child.policy = { ...child.policy, group };

  if (delay === undefined) return { child };
  if (child.policy?.mailbox) {
    throw new TypeError(
      "orderedBy cannot be combined with delay, which would block later tasks with that key; sleep before the spawn",
    );
  }
  if (delay instanceof Date) return { child: { ...child, delay_until: epochMs(delay, "delay") } };
  return { child, delayMs: toMs(ifNegative(delay, 0), "delay") };
}

/** Adds the active span to a child's policy, so that the child's trace links to its parent's. */
function traced(site: Site, entry: ChildEntry): ChildEntry {
  const trace_context = traceContext(site.state.lease.host.telemetry);
  if (!trace_context || !entry.child) return entry;
  return { ...entry, child: { ...entry.child, policy: { trace_context, ...(entry.child.policy as object) } } };
}

/** Calls `build` only for a child that is not stored yet. */
export function spawnChild<Out>(site: Site, schema: Schema<Out> | undefined, build: () => ChildEntry): Spawning<Out> {
  const { state, name } = site;
  state.actor.noteStepReturned();
  const stored = state.journal.steps.get(name);
  if (!stored && !state.stop) {
    try {
      state.push({
        kind: "spawn",
        name,
        // If a replay has discarded an earlier spawn of this name, the server may reuse that child.
        of: state.journal.adoptable.get(name),
        ...traced(site, build()),
      });
    } catch (error) {
      if (error instanceof Unserializable && state.settings.onBug === "park") site.misuse(error.message);
      else state.push(refusalEntry(state.lease, name, messageOf(error)));
    }
  } else if (stored && stored.kind !== "child" && stored.kind !== "failed") {
    site.misuse(unfit(name, stored).message);
  }

  const handle: Spawned<Out> = {
    [cause]: { kind: "spawn", name, schema },
    result() {
      const own = new Site(state, name, site.caller);
      const ended = own.until(() => {
        own.reach(state.journal.placeOf(name));
        return resultOf(state.journal, name);
      });
      return own.watch(ended.then((value) => own.decode(value, schema, CHILD_REMEDY)));
    },
  };

  const exists = (): Checked<Spawned<Out> & { id: string }> => {
    const step = state.journal.steps.get(name);
    if (step && step.kind !== "child") throw unfit(name, step);
    site.reach(step && { seq: step.seq });
    return step ? { value: { ...handle, id: step.id } } : { need: "write", name };
  };
  return Object.assign(new Watched(() => site.watch(site.until(exists))), handle);
}

/** Returns a child's result, or what the caller must wait for. Throws if the child has failed. */
export function resultOf(journal: Journal, name: string): Checked<Encoded> {
  const step = journal.steps.get(name);
  if (step && step.kind !== "child") throw unfit(name, step);
  if (!step?.endedBy) return { need: "any", sources: [{ kind: "spawn", name }] };
  if (step.failure) throw failed(name, step.failure);
  return { value: step.value };
}

/** Implements `steps.all`. It waits for every child, even after one has failed. */
export async function all(site: Site, children: readonly Spawned[]): Promise<unknown[]> {
  const { journal } = site.state;
  const causes = children.map((child) => child?.[cause] as (Source & { schema?: Schema }) | undefined);
  const sources = causes.flatMap((child) => (child?.kind === "spawn" ? [{ kind: child.kind, name: child.name }] : []));
  let open = 0;
  const values = await site.until<Encoded[]>(() => {
    if (sources.length < causes.length)
      throw new Misuse("pass only values that steps.spawn returns; use Promise.all for other promises");
    while (open < sources.length && journal.endedBy(sources[open]!.name)) open++;
    if (open < sources.length) return { need: "all", sources, name: sources[open]!.name };
    site.reach({ seq: sources.reduce((last, { name }) => Math.max(last, journal.endedBy(name)!), 0) });

    const failures: StepFailed[] = [];
    const value = sources.map(({ name }) => {
      try {
        return (resultOf(journal, name) as { value: Encoded }).value;
      } catch (error) {
        if (!(error instanceof StepFailed)) throw error;
        return void failures.push(error);
      }
    });
    const first = failures.shift();
    if (first) throw new StepFailed(first.step, first.reason, first.category, failures);
    return { value };
  });

  const results = [];
  for (const [at, { name }] of sources.entries()) {
    results.push(await new Site(site.state, name, site.caller).decode(values[at], causes[at]!.schema, CHILD_REMEDY));
  }
  return results;
}
