// Gives each run of an agent the steps that it has stored, in whatever order the handler's branches start.
//
// Runs are numbered in the order in which they first started. A run takes the stored run with the same input. If there
// is none, it is either new or its input has changed, so it first lets the other branches claim their runs.
// Among runs with equal input, the branch decides. If that leaves a doubt, the execution parks, unless those runs have
// fixed settings and have called no tool.
//
// An *agent run* is one call of an AI agent's `generate` or `stream`, and below it is just called a run. Its *branch*
// is its index in a surrounding `Promise.all`. A *claim* here is a run's request for its number, which begins its step
// names.
import { deferred, type Deferred, within } from "../core/time.js";
import { INNER, type Step } from "../steps/journal.js";
import { PATIENCE_MS } from "../steps/order.js";
import type { RunState } from "../steps/state.js";
import { detailOf } from "./failures.js";
import { digest, numbered } from "./names.js";
import type { Response } from "./responses.js";
import { mark, Starts } from "./starts.js";

/** How long a run with a known prompt waits for other branches, unless one of them is in `steps.busy`. */
const SHORT_WAIT_MS = 1000;

/** This and the next two complete the message with which the execution parks, after "the stored calls of the agent". */
const TAKEN = "were already used by a run with different input that started earlier";
const AMBIGUOUS = "may belong to a parallel run with equal input, because the runs do not start in a fixed order";
const MOVED =
  "belong to a branch that has not reached the agent yet, or has moved; if a deploy moved it, restore its position";

const DIGESTS = ["prompt", "settings", "context", "model", "options"] as const;

/** The digests that tell runs apart. Each model call stores them. 0.3.0 stored the first, and 0.4.0 the first three. */
export interface Input extends Partial<Record<(typeof DIGESTS)[number], string>> {
  /** The earlier runs whose input has changed to this one. They would otherwise take this run's steps after a resume. */
  sameAs?: number[];
  /** The position of the branch that started the run, if it is known. */
  branch?: string;
  /** Set if a hook may add instructions that no digest covers. */
  isDynamic?: true;
}

interface Claim {
  input: Input;
  isNamed: boolean;
  resolve(name: string): void;
}

/** Reads the input that was stored with a model call's response or error. */
function inputOf(step: Step | undefined): Input | undefined {
  if (step?.kind === "failed") return detailOf(step.failure.reason)?.input ?? {};
  if (step?.kind !== "result" || typeof step.value !== "string") return undefined;
  const stored = Object(JSON.parse(step.value)) as Input;
  const keys = [...DIGESTS, "sameAs", "branch", "isDynamic"] as const;
  return Object.fromEntries(keys.filter((key) => key in stored).map((key) => [key, stored[key]]));
}

/** Returns true if a stored input equals `input`. Digests that an older version did not store are ignored. */
function matches(stored: Input, input: Input): boolean {
  if (stored.prompt !== input.prompt) return false;
  if (stored.settings && stored.context !== input.context) return false;
  return DIGESTS.every((key) => stored[key] === undefined || stored[key] === input[key]);
}

/** Returns true if the branches of both are known and differ. */
const isElsewhere = (stored: Input, input: Input) =>
  !!stored.branch && !!input.branch && stored.branch !== input.branch;

/** The runs of the agents with one name, in one run of a handler. */
export class Runs {
  /** The stored runs that nobody has claimed, in the order of their numbers. */
  readonly #stored = new Map<number, Input>();
  readonly #claimed = new Set<number>();
  /** The runs that were claimed with a different input than the stored one. */
  readonly #reassigned: { number: number; stored: Input; input: Input }[] = [];
  readonly #waiting = new Set<Claim>();
  /** The inputs of all claims, each with the branch that stored its run. */
  readonly #assigned: { input: Input; owner?: string }[] = [];
  /** The inputs whose branches have started in a different order than before. */
  readonly #reordered: Input[] = [];
  /** The inputs of the stored runs whose model has asked for a tool, or whose settings are dynamic. */
  readonly #distinct: Input[] = [];
  readonly starts = new Starts<Input>();
  /** The run that was assigned last. */
  #previous?: { number: number; input: Input };
  /** Set while claims wait for other branches. It resolves once none is left. */
  #allAssigned?: Deferred<void>;
  /** True once that wait has run out. Later claims do not wait. */
  #hasTimedOut = false;
  /** True once two claims have waited at the same time. */
  #isParallel = false;

  constructor(
    private readonly state: RunState,
    private readonly label: string,
    private readonly warn: (message: string) => void,
  ) {
    const numbers = new Set<number>();
    for (const step of state.journal.steps.keys()) {
      const name = step.startsWith(INNER) ? step.slice(INNER.length) : step;
      const match = name.startsWith(label) && /^(?:#(\d+))?\/(model|start)$/.exec(name.slice(label.length));
      if (match) numbers.add(Number(match[1] ?? 1));
    }

    for (const number of [...numbers].sort((a, b) => a - b)) {
      const input = this.#storedInput(number);
      if (!input) continue;
      for (const same of input.sameAs ?? [])
        this.#stored.set(same, { ...input, branch: this.#stored.get(same)?.branch });
      this.#stored.set(number, input);
    }

    for (const [number, input] of this.#stored) {
      const hasTools = this.#response(number)?.content.some(({ type }) => type === "tool-call");
      if (hasTools || input.isDynamic) this.#distinct.push(input);
    }
  }

  /** Returns the name that the steps of a run with this input begin with. It may set `input.sameAs`. */
  claim(input: Input, isNamed: boolean): Promise<string> {
    return new Promise((resolve) => {
      const isTaken = this.#reassigned.some(({ stored }) => matches(stored, input));
      if (isTaken && this.#matching(input).length === 0) return this.#park(TAKEN);
      if (this.#isAmbiguous(input) && this.#mayDiffer(input)) return this.#park(AMBIGUOUS);

      this.#noteStart(input);
      this.#waiting.add({ input, isNamed, resolve });
      this.#assignCertain();
      this.#isParallel ||= this.#waiting.size > 1;
      if (this.#hasTimedOut) this.#assignRest();
      if (this.#waiting.size > 0 && !this.#allAssigned) void this.state.hold(this.#waitForBranches());
    });
  }

  /**
   * Warns if this run starts beside an equal one, and not in reaction to a step. Their order may then differ after a
   * resume, so the journal records that it cannot be trusted.
   */
  #noteStart(input: Input): void {
    const hasTwin = this.starts.add(input).some((other) => matches(other, input) && !isElsewhere(other, input));
    if (!hasTwin || this.state.order.isReacting || this.state.stop) return;

    const risk = "they may be unable to resume";
    this.warn(`has parallel runs of the agent "${this.label}" with equal input, so ${risk}; give each its own name`);
    mark(this.state, this.#unorderedName(input));
  }

  /** Names the journal entry which says that the runs with this input have started in no fixed order. */
  #unorderedName(input: Input): string {
    return `${INNER}${this.label}/unordered/${digest(JSON.stringify(input, [...DIGESTS]))}`;
  }

  /**
   * Parks the execution, and leaves all waiting claims unresolved. A later run of the handler may find a clear order.
   */
  #park(fault: string): void {
    const remedy = "To start these runs over, give each its own name";
    this.state.end({ type: "misuse", reason: `the stored calls of the agent "${this.label}" ${fault}. ${remedy}` });
    for (const claim of this.#waiting) this.#remove(claim);
  }

  /** Returns true if the stored runs with this input are not interchangeable. */
  #mayDiffer(input: Input): boolean {
    return this.#distinct.some((stored) => matches(stored, input));
  }

  /** A name that only one run has identifies that run in any branch. */
  #hasOwnName({ isNamed }: Claim): boolean {
    return isNamed && this.#waiting.size === 1 && this.#stored.size === 1 && this.#claimed.size === 0;
  }

  /** Returns true if neither its branch nor its order tells which of the runs with this input is its own. */
  #isAmbiguous(input: Input): boolean {
    if (this.state.journal.steps.has(this.#unorderedName(input))) return true;
    if (!input.branch) return false;

    const equal = this.#assigned.filter((one) => matches(one.input, input));
    const isTaken = equal.some((one) => one.owner === input.branch && isElsewhere(one.input, input));
    if (isTaken) return true;

    const [first] = this.#matching(input);
    if (first === undefined) return false;
    if (this.#own(input) && isElsewhere(this.#stored.get(first)!, input)) this.#reordered.push(input);
    // A branch that repeats an input may take its work from a queue. In another order, it then has other work.
    return this.#isReordered(input) && equal.some((one) => one.input.branch === input.branch);
  }

  #isReordered(input: Input): boolean {
    return this.#reordered.some((other) => matches(other, input));
  }

  /** Returns the number of the unclaimed stored run with this input and this branch. */
  #own(input: Input): number | undefined {
    return this.#matching(input).find((number) => this.#stored.get(number)!.branch === input.branch);
  }

  /** Gives other branches time to claim their runs, and then assigns the waiting claims by similarity. */
  async #waitForBranches(): Promise<void> {
    const assigned = (this.#allAssigned = deferred());
    if (await within(SHORT_WAIT_MS, assigned.promise)) return;

    const hasNewPrompt = [...this.#waiting].some(({ input }) => this.#closest(input).score <= 0);
    // This wait is itself one hold on the run. Another hold means that some branch is still busy.
    if (hasNewPrompt || this.state.holds.count > 1) await within(PATIENCE_MS - SHORT_WAIT_MS, assigned.promise);
    if (this.#allAssigned !== assigned) return;

    this.#hasTimedOut = true;
    this.#assignRest();
  }

  /** Assigns each waiting claim whose number is beyond doubt. */
  #assignCertain(): void {
    for (const claim of this.#waiting) {
      const number = this.#certain(claim.input);
      if (number === undefined) continue;
      this.#assign(claim, number);
      // That may have decided an earlier claim.
      return this.#assignCertain();
    }
  }

  /** Returns the number of a run, unless that depends on branches that have not started yet. */
  #certain(input: Input): number | undefined {
    const next = this.#next();
    const matching = this.#matching(input);
    const [match] = matching;
    if (match !== undefined && isElsewhere(this.#stored.get(match)!, input)) return undefined;
    if (this.#stored.get(next)?.prompt) return match;
    if (match === undefined) return next;

    // An older SDK stored no input for the next run. That run is this one if the matches are too few for everyone.
    const rivals = [...this.#waiting].filter((claim) => matches(this.#stored.get(match)!, claim.input));
    if (rivals.length > matching.length) return next;
    // If it has failed, the match may be a later run of the same branch.
    if (this.#hasTimedOut) return this.#stored.has(next) ? next : match;
    return undefined;
  }

  /** No other branch has come for the stored runs, so the inputs have changed. The most similar pair goes first. */
  #assignRest(): void {
    for (this.#assignCertain(); this.#waiting.size > 0; this.#assignCertain()) {
      const choices = Array.from(this.#waiting, (claim) => ({ claim, ...this.#closest(claim.input) }));
      const { claim, number, score } = choices.reduce((best, choice) => (choice.score > best.score ? choice : best));
      if (this.#matching(claim.input).length > 0) this.#assignEqual(claim);
      else this.#assignChanged(claim, number, score);
    }
  }

  /** The first stored run with this input is of a branch that has not come. It is late, or a deploy has moved it. */
  #assignEqual(claim: Claim): void {
    const { input } = claim;
    const rivals = [...this.#waiting].filter((other) => matches(other.input, input));
    const isCertain = this.#hasOwnName(claim) || rivals.every((rival) => this.#own(rival.input));
    if (!isCertain && this.#mayDiffer(input)) return this.#park(MOVED);

    const next = rivals.find((rival) => this.#own(rival.input)) ?? claim;
    this.#assign(next, this.#own(next.input) ?? this.#matching(input)[0]!);
  }

  /** Gives a claim the stored run `number`, whose input differs, unless that run's own branch may still come for it. */
  #assignChanged(claim: Claim, number: number, score: number): void {
    const stored = this.#stored.get(number)!;
    const arrived = [...this.#assigned, ...this.#waiting];
    // Its own branch may still be on its way, for example behind a lock.
    const isAwaited = isElsewhere(stored, claim.input) && !arrived.some(({ input }) => input.branch === stored.branch);
    if (isAwaited && !this.#hasOwnName(claim)) {
      const mayRepeat = [...this.#stored.keys()].some((other) => this.#response(other));
      return mayRepeat ? this.#park(MOVED) : this.#assign(claim, this.#next(true));
    }

    // A changed prompt has its own warning.
    if (score > 0) {
      const remedy = "unless a deploy changed them, compute them in steps and give each parallel run its own name";
      this.warn(`resumes the agent "${this.label}" with different settings or context; ${remedy}`);
    }
    this.#reassigned.push({ number, stored, input: claim.input });
    this.#assign(claim, number);
  }

  /**
   * Returns the unclaimed stored run that is most similar to `input`. The score is the number of equal digests if the
   * prompt is the same, 0 for a parallel run with the same context and options, and otherwise -1.
   */
  #closest(input: Input): { number: number; score: number } {
    const ownFirst = [...this.#stored].sort(
      ([, a], [, b]) => Number(isElsewhere(a, input)) - Number(isElsewhere(b, input)),
    );
    const own = ownFirst.find(([, { context, options = input.options }]) => {
      return this.#isParallel && context === input.context && options === input.options;
    });

    let best = own ? { number: own[0], score: 0 } : { number: ownFirst[0]?.[0] ?? this.#next(), score: -1 };
    for (const [number, stored] of ownFirst) {
      const score = DIGESTS.filter((key) => stored[key] === input[key]).length;
      if (stored.prompt === input.prompt && score > best.score) best = { number, score };
    }
    return best;
  }

  #assign(claim: Claim, number: number): void {
    const same = this.#reassigned.filter((run) => run.number < number && matches(run.input, claim.input));
    if (same.length > 0) claim.input.sameAs = same.map((run) => run.number);

    // This run may get a response before the previous one, whose input must be in the journal by then.
    const previous = this.#previous;
    if (previous && !this.state.stop && !this.#storedInput(previous.number)?.prompt) {
      const name = this.#startName(previous.number);
      this.state.push({ kind: "result", name, value: JSON.stringify(previous.input) });
    }
    this.#previous = { number, input: claim.input };

    this.#assigned.push({ input: claim.input, owner: this.#stored.get(number)?.branch });
    this.#stored.delete(number);
    this.#claimed.add(number);
    claim.resolve(numbered(this.label, number));
    this.#remove(claim);
  }

  #remove(claim: Claim): void {
    this.#waiting.delete(claim);
    if (this.#waiting.size === 0) {
      this.#allAssigned?.resolve();
      this.#allAssigned = undefined;
    }
  }

  /** Returns the numbers of the unclaimed stored runs with this input. */
  #matching(input: Input): number[] {
    return [...this.#stored].filter(([, stored]) => matches(stored, input)).map(([number]) => number);
  }

  /** Returns the lowest number that is not claimed. With `skipsStored`, it must have no stored input either. */
  #next(skipsStored = false): number {
    let number = 1;
    while (this.#claimed.has(number) || (skipsStored && this.#stored.get(number)?.prompt)) number++;
    return number;
  }

  /** Names the journal entry that records a run's input before the run has a response. */
  #startName(number: number): string {
    return `${INNER}${numbered(this.label, number)}/start`;
  }

  #response(number: number): Response | undefined {
    const step = this.state.journal.steps.get(`${numbered(this.label, number)}/model`);
    if (step?.kind !== "result" || typeof step.value !== "string") return undefined;
    return (Object(JSON.parse(step.value)) as { response?: Response }).response;
  }

  /**
   * Returns the input of a stored run. The one in its first response counts before the one in its start entry, because
   * a run with a different input may have taken the number over since the start.
   */
  #storedInput(number: number): Input | undefined {
    const { steps } = this.state.journal;
    const answered = inputOf(steps.get(`${numbered(this.label, number)}/model`));
    return answered?.prompt ? answered : (inputOf(steps.get(this.#startName(number))) ?? answered);
  }
}
