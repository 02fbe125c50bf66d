// Gives each run of an agent the steps that it has stored, in whatever order the handler's branches start.
//
// A *run* is one call of `generate` or `stream`. Runs are numbered in the order in which they first started, and that
// number begins their step names. A run takes the stored run with the same input. If there is none, it is either new or
// its input has changed, so it first lets the other branches claim their runs.
//
// Parallel branches may start in any order, so only a run's name or its input can prove a match. If neither does, the
// execution parks before the run calls its model. Two kinds of stored runs keep the most likely match instead, because
// their calls must not be repeated: those of an SDK without that rule, and unnamed ones whose code has since been given
// a name. The named run then *adopts* the unnamed one. Among such runs with equal input, the branch decides.
import { deferred, type Deferred, within } from "../core/time.js";
import { INNER } from "../steps/journal.js";
import { PATIENCE_MS } from "../steps/order.js";
import type { RunState } from "../steps/state.js";
import { DIGESTS, type Input, isElsewhere, isSingledOut, matches } from "./input.js";
import { digest, numbered } from "./names.js";
import { mark, Starts } from "./starts.js";
import { StoredRuns } from "./stored-runs.js";

/** How long a run with a known prompt waits for other branches, unless one of them is in `steps.busy`. */
const SHORT_WAIT_MS = 1000;

/** This and the next two complete the message with which the execution parks, after "the stored calls of the agent". */
const TAKEN = "were already used by a run with different input that started earlier";
const AMBIGUOUS = "may belong to a parallel run with equal input, because the runs do not start in a fixed order";
const MOVED =
  "belong to a branch that has not reached the agent yet, or has moved; if a deploy moved it, restore its position";

interface Claim {
  input: Input;
  isNamed: boolean;
  /** The name of a run that only looks for an unnamed run to adopt. It gets `undefined` if there is none. */
  adopter?: string;
  resolve(name: string | undefined): void;
}

/** The runs of the agents with one name, in one run of a handler. */
export class Runs {
  /** The stored runs that nobody has claimed, in the order of their numbers. */
  readonly #stored: Map<number, Input>;
  readonly #journal: StoredRuns;
  readonly #isChecked: boolean;
  /** The unclaimed runs that named runs have adopted in earlier runs of the handler. */
  #adopted?: { number: number; input: Input; adopter: string }[];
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
    this.#journal = new StoredRuns(state.journal, label);
    this.#stored = new Map(this.#journal.inputs);
    this.#isChecked = this.#journal.areChecked();

    for (const [number, input] of this.#stored) {
      const hasTools = this.#journal.response(number)?.content.some(({ type }) => type === "tool-call");
      if (hasTools || input.isDynamic) this.#distinct.push(input);
    }
  }

  /** Returns the name that the steps of a run with this input begin with. It may add to `input`. */
  async claim(input: Input, isNamed: boolean): Promise<string> {
    const name = await new Promise<string | undefined>((resolve) => {
      const startsUnordered = this.#startsUnordered(input);
      if (this.#isChecked) {
        input.isChecked = true;
        if (this.#hasEqual(input, startsUnordered)) return this.#refuse("another run has equal input");
      } else if (startsUnordered) {
        mark(this.state, this.#markName("unordered", input));
      }
      this.#enqueue({ input, isNamed, resolve });
    });
    return name!;
  }

  /** Returns the unnamed run that the run `adopter` has stored before it had its name, if any. */
  async adopt(adopter: Runs, input: Input): Promise<string | undefined> {
    this.#adopted ??= this.#setAdoptedAside();
    const own = this.#adopted.filter((run) => run.adopter === adopter.label);
    const earlier = own.find((run) => matches(run.input, input)) ?? own[0];
    if (earlier) {
      this.#adopted = this.#adopted.filter((run) => run !== earlier);
      return numbered(this.label, earlier.number);
    }

    if (this.#stored.size === 0 || adopter.#journal.hasStarted) return undefined;
    return new Promise((resolve) => this.#enqueue({ input, isNamed: false, adopter: adopter.label, resolve }));
  }

  #setAdoptedAside(): { number: number; input: Input; adopter: string }[] {
    return [...this.#stored].flatMap(([number, input]) => {
      const adopter = this.#journal.adopter(number);
      if (adopter === undefined) return [];

      this.#stored.delete(number);
      this.#claimed.add(number);
      return [{ number, input, adopter }];
    });
  }

  #enqueue(claim: Claim): void {
    const { input } = claim;
    const isTaken = this.#reassigned.some(({ stored }) => matches(stored, input));
    if (isTaken && this.#matching(input).length === 0) return this.#park(TAKEN);
    if (this.#isAmbiguous(input) && this.#mayDiffer(input)) return this.#park(AMBIGUOUS);

    this.#waiting.add(claim);
    this.#assignCertain();
    this.#isParallel ||= this.#waiting.size > 1;
    if (this.#hasTimedOut) this.#assignRest();
    if (this.#waiting.size > 0 && !this.#allAssigned) void this.state.hold(this.#waitForBranches());
  }

  /**
   * Returns true if this run starts beside an equal one, and not in reaction to a step. Their order may then differ
   * after a resume.
   */
  #startsUnordered(input: Input): boolean {
    const hasTwin = this.starts.add(input).some((other) => matches(other, input) && !isElsewhere(other, input));
    return hasTwin && !this.state.order.isReacting && !this.state.stop;
  }

  /** Returns true if a parallel run has the same input, in this run of the handler or an earlier one. */
  #hasEqual(input: Input, startsUnordered: boolean): boolean {
    const name = this.#markName("equal", input);
    const others = [...this.#assigned, ...this.#waiting].map((other) => other.input);
    const hasEqual = startsUnordered || others.some((other) => matches(other, input) && isElsewhere(other, input));
    // Without this entry, the branch that comes first in the next run would get the stored steps.
    if (hasEqual && !this.state.stop) mark(this.state, name);
    return hasEqual || this.state.journal.steps.has(name);
  }

  /** Names the journal entry which says that parallel runs with this input are equal, or have no fixed order. */
  #markName(fact: "equal" | "unordered", input: Input): string {
    return `${INNER}${this.label}/${fact}/${digest(JSON.stringify(input, [...DIGESTS]))}`;
  }

  /** Returns the reason why a run needs its own name to get the stored run `stored`, or to start without one. */
  #whyUnidentified({ input, isNamed }: Claim, stored?: Input): string | undefined {
    if (!stored) return input.isDynamic && input.branch && !isNamed ? "a hook may change its instructions" : undefined;
    if (!stored.prompt || matches(stored, input) || !this.#isBeside(stored, input)) return undefined;

    const all = [...this.#journal.inputs.values()];
    const isIdentified = (isNamed && all.every((one) => !isElsewhere(one, stored))) || isSingledOut(stored, input, all);
    return isIdentified ? undefined : "its input differs from the stored input";
  }

  /** Returns true if a run is parallel to others, or was when it was stored. */
  #isBeside(stored: Input, input: Input): boolean {
    return this.#isParallel || !!input.branch || !!stored.branch;
  }

  #refuse(cause: string): void {
    const fault = `a parallel run of the agent "${this.label}" could get another run's stored answers`;
    this.#end(`${fault}, because ${cause}; give each run its own name with the option name`);
  }

  #park(fault: string): void {
    this.#end(
      `the stored calls of the agent "${this.label}" ${fault}. To start these runs over, change the agent's id`,
    );
  }

  /**
   * Parks the execution, and leaves all waiting claims unresolved. A later run of the handler may find a clear order.
   */
  #end(reason: string): void {
    this.state.end({ type: "misuse", reason });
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
    if (this.state.journal.steps.has(this.#markName("unordered", input))) return true;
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
    if (claim.adopter !== undefined) {
      const isSamePrompt = stored.prompt === claim.input.prompt;
      if (isAwaited || (!isSamePrompt && isElsewhere(stored, claim.input)))
        return this.#assign(claim, this.#next(true));
      if (!isSamePrompt && !this.#isBeside(stored, claim.input)) {
        const fault = `the run "${claim.adopter}" is either new, or continues an unnamed run with a different prompt`;
        return this.#end(`${fault}; if it is new, give its agent another id, and otherwise remove the run's name`);
      }
    } else if (isAwaited && !this.#hasOwnName(claim)) {
      const mayRepeat = [...this.#stored.keys()].some((other) => this.#journal.response(other));
      return mayRepeat ? this.#park(MOVED) : this.#assign(claim, this.#next(true));
    }

    // A changed prompt has its own warning.
    if (score > 0 && !this.#isBeside(stored, claim.input)) {
      const remedy = "unless a deploy changed them, compute them in steps";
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
    const stored = this.#stored.get(number);
    if (claim.adopter === undefined) {
      const cause = this.#isChecked && this.#whyUnidentified(claim, stored);
      if (cause) return this.#refuse(cause);
    } else if (stored) {
      this.state.push({
        kind: "result",
        name: this.#journal.adoptionName(number),
        value: JSON.stringify(claim.adopter),
      });
    } else {
      claim.resolve(undefined);
      return this.#remove(claim);
    }

    const same = this.#reassigned.filter((run) => run.number < number && matches(run.input, claim.input));
    if (same.length > 0) claim.input.sameAs = same.map((run) => run.number);

    // This run may get a response before the previous one, whose input must be in the journal by then.
    const previous = this.#previous;
    if (previous && !this.state.stop && !this.#journal.input(previous.number)?.prompt) {
      const name = this.#journal.startName(previous.number);
      this.state.push({ kind: "result", name, value: JSON.stringify(previous.input) });
    }
    this.#previous = { number, input: claim.input };

    this.#assigned.push({ input: claim.input, owner: stored?.branch });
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
}
