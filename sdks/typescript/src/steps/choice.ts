// Implements `steps.sleep`, `steps.receive` and `steps.first`, which wait for a time, for a message, or for the first
// of several branches. The winner is stored as a *choice*, so that every later run takes the same branch.
//
// A choice's `of` is the `seq` of the message that it has taken.
import { checkMessage, type Encoded, fitted, type Schema } from "../core/codec.js";
import { messageOf, StepFailed } from "../core/errors.js";
import { type Duration, epochMs, ifNegative, isInSeconds, toMs } from "../core/time.js";
import { CHILD_REMEDY, resultOf } from "./children.js";
import { type NewEntry, refusalEntry } from "./entries.js";
import { comparePlaces, type Journal, type Place, type Step } from "./journal.js";
import { type Checked, isName, Misuse, RENAME, type Site, unfit } from "./site.js";
import type { Source } from "./waiters.js";

/** The key under which a `Branch` says what it waits for. */
export const cause = Symbol("cause");

type Cause<T> =
  { kind: "message" | "spawn"; name: string; schema?: Schema<T> } | { kind: "sleep"; when: Duration | Date };

/** A branch of `steps.first`: a message, a timer or a child. */
export interface Branch<T = unknown> {
  readonly [cause]: Cause<T>;
}

/** The branch that has ended first. Its `name` narrows the type of its `value`. */
export type Won<Branches> = {
  [Name in keyof Branches]: { name: Name; value: Branches[Name] extends Branch<infer T> ? T : never };
}[keyof Branches];

function sleepEntry({ state }: Site, name: string, when: Duration | Date): NewEntry {
  if (!(when instanceof Date)) return { kind: "sleep", name, sleep_ms: toMs(ifNegative(when ?? {}, 0), "a sleep") };
  const wake_at = epochMs(when, "the time");
  // As milliseconds, this time would be in the 1970s, and the sleep would be over at once.
  if (isInSeconds(wake_at))
    return refusalEntry(
      state.lease,
      name,
      `the time ${wake_at} looks like a timestamp in seconds; pass milliseconds to new Date()`,
    );
  return { kind: "sleep", name, wake_at };
}

export function sleep(site: Site, when: Duration | Date): Promise<void> {
  const { state, name } = site;
  let isQueued = false;
  return site.until(() => {
    if (!state.journal.steps.has(name) && !isQueued) state.push(sleepEntry(site, name, when));
    isQueued = true;
    site.reach(state.journal.placeOf(name));
    return slept(state.journal, name);
  });
}

function slept(journal: Journal, name: string): Checked<undefined> {
  const step = journal.steps.get(name);
  if (step && step.kind !== "sleep") throw unfit(name, step);
  return step?.endedBy ? { value: undefined } : { need: "any", sources: [{ kind: "sleep", name }] };
}

/** Parks if the handler has abandoned its last receive on this topic, which would take this step's message. */
function beginReceive(site: Site, topic: string): void {
  const { abandoned, choices, journal, order } = site.state;
  const older = choices.beginReceive(topic, site.name, order.delivered);
  abandoned.noteRisk(site.name);
  if (older === undefined || !abandoned.has(older)) return;
  if (journal.steps.has(site.name) || journal.closedTopics.has(topic)) return;
  site.misuse(
    `the handler went on without the result of ${JSON.stringify(older)}, which takes the next message of the same ` +
      "topic; instead of racing a receive, use its option timeout or steps.first",
  );
}

/** One branch of a choice. */
interface Rival {
  label: string;
  source: Source;
  schema?: Schema;
  when?: Duration | Date;
}

/** One call of `first`. It stores the label of the winner. A timer sleeps under the choice's name and its label. */
export class Choice {
  readonly #rivals: Rival[];
  /** True after the first check that found no winner, which has queued the timers. */
  #hasBegunWaiting = false;

  constructor(
    private readonly site: Site,
    branches: Record<string, Branch>,
  ) {
    const causes = Object.entries(branches).map(([label, branch]) => [label, branch?.[cause]] as const);
    this.#rivals = causes.flatMap(([label, given]): Rival[] => {
      if (!given) return [];
      if (given.kind !== "sleep")
        return [{ label, source: { kind: given.kind, name: given.name }, schema: given.schema }];
      site.claim(`${site.name}/${label}`);
      return [{ label, source: { kind: "sleep", name: `${site.name}/${label}` }, when: given.when }];
    });

    for (const topic of new Set(this.#topics)) beginReceive(site, topic);
    if (this.#topics.length > 0) site.checkHoldsKey();
    if (causes.length === 0 || this.#rivals.length < causes.length) {
      site.misuse(
        "steps.first needs at least one branch, and each must come from steps.message, steps.timer or steps.spawn",
      );
    } else if (!this.#rivals.every(({ source }) => isName(source.name))) {
      site.misuse("a topic must be 1 to 256 bytes long");
    }
  }

  async make(): Promise<{ name: string; value: unknown }> {
    const { site } = this;
    const { state, name } = site;
    const found = await site.until(() => this.#findWinner());
    if (found) await state.hold(this.#choose(found.rival, found.of));

    // The handler gets the stored choice, so the first run sees the same as all later runs.
    const { rival, stored } = await site.until(() => {
      const step = state.journal.steps.get(name);
      return step ? this.#won(step) : { need: "write", name };
    });
    const remedy = rival.source.kind === "spawn" ? CHILD_REMEDY : "keep the schema compatible with stored messages";
    return { name: rival.label, value: await site.decode(stored, rival.schema, remedy) };
  }

  /** Returns the branch that has ended first, and reserves its message. Returns none if the choice is stored. */
  #findWinner(): Checked<{ rival: Rival; of?: number } | undefined> {
    const { site } = this;
    const { state, name } = site;
    if (state.journal.steps.has(name)) return { value: undefined };

    const winner = this.#earliest();
    site.reach(winner?.place);
    if (winner) {
      if (winner.of) state.choices.add(winner.of);
      return { value: winner };
    }

    // The timers are stored only now, because a choice that is decided at once needs none.
    for (const { source, when } of this.#hasBegunWaiting ? [] : this.#rivals) {
      if (source.kind === "sleep" && !state.journal.steps.has(source.name))
        state.push(sleepEntry(site, source.name, when!));
    }
    this.#hasBegunWaiting = true;
    return { need: "any", sources: this.#rivals.map(({ source }) => source) };
  }

  get #topics(): string[] {
    return this.#rivals.flatMap(({ source }) => (source.kind === "message" ? [source.name] : []));
  }

  /** Returns the branch whose deciding entry has the lowest `seq`. In a tie the earliest timer wins. */
  #earliest(): { rival: Rival; of?: number; place: Place } | undefined {
    const { journal, choices } = this.site.state;
    const ended = this.#rivals.flatMap((rival) => {
      const { kind, name } = rival.source;
      const of = kind === "message" ? journal.oldestMessage(name, choices) : undefined;
      const place = kind === "message" ? of && { seq: of } : journal.placeOf(name);
      return place ? [{ rival, of, place }] : [];
    });
    return ended.sort((a, b) => comparePlaces(a.place, b.place))[0];
  }

  /** Queues the choice. A message that cannot be read is taken too, so that it blocks no later one. */
  async #choose({ label, schema }: Rival, of: number | undefined): Promise<void> {
    const { state, name } = this.site;
    let choice: unknown = label;
    try {
      if (of) await checkMessage(state.journal.messages.get(of)?.value, schema);
    } catch (error) {
      choice = { unreadable: fitted(messageOf(error), 4096) };
    }
    state.push({ kind: "result", name, value: JSON.stringify(choice), of });
  }

  /** Reads a stored choice. */
  #won(step: Step): Checked<{ rival: Rival; stored: Encoded }> {
    const { name, state } = this.site;
    if (step.kind !== "result") throw unfit(name, step);
    const choice = JSON.parse(typeof step.value === "string" ? step.value : "null") as { unreadable?: string } | null;
    const rival = this.#rivals.find(({ label }) => label === choice);
    const { kind, name: source = "" } = rival?.source ?? {};
    this.site.reach(step.of ? { seq: step.of } : state.journal.placeOf(source));

    let checked: Checked<Encoded>;
    try {
      if (step.of && typeof choice?.unreadable === "string")
        throw new StepFailed(name, choice.unreadable, "message_decode");
      if (kind === "message" && step.of) checked = { value: state.journal.messages.get(step.of)?.value ?? "null" };
      else if (kind === "spawn" && !step.of) checked = resultOf(state.journal, source);
      else if (kind === "sleep" && !step.of && state.journal.endedBy(source)) checked = slept(state.journal, source);
      else
        throw new Misuse(
          `the branch that this step chose in an earlier run no longer matches any of its branches; ${RENAME}`,
        );
    } catch (error) {
      // A replay makes the choice anew.
      const timers = this.#rivals.flatMap(({ source }) => (source.kind === "sleep" ? [source.name] : []));
      if (error instanceof StepFailed) error.forgets.push(name, ...timers);
      throw error;
    }
    return "value" in checked ? { value: { rival: rival!, stored: checked.value } } : checked;
  }
}
