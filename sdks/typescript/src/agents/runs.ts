// Gives each run of an agent the steps that it has stored, in whatever order the handler's branches start.
import { deferred, within } from "../core/time.js";
import type { Step } from "../steps/journal.js";
import { PATIENCE_MS } from "../steps/order.js";
import type { State } from "../steps/state.js";
import { detailOf } from "./failures.js";
import { numbered } from "./names.js";

/** The digests that tell runs apart. Each call of a model stores them, and those of 0.3.0 only `prompt`. */
export interface Input {
  prompt?: string;
  settings?: string;
  context?: string;
}

function inputOf(step: Step): Input | undefined {
  if (step.kind === "failed") return detailOf(step.failure.reason)?.input ?? {};
  if (step.kind !== "result" || typeof step.value !== "string") return undefined;
  const { prompt, settings, context } = Object(JSON.parse(step.value)) as Input;
  return { prompt, settings, context };
}

/** The runs of all agents in one run of a handler. */
export class Runs {
  readonly #claimed = new Set<string>();
  /** The stored runs that nobody has claimed, by their label and in the order of their numbers. */
  readonly #stored = new Map<string, Map<string, Input>>();
  #claim = deferred();
  #isPatient = true;

  constructor(private readonly state: State) {}

  /**
   * Returns the name of the stored run with this input, or else the next in order.
   *
   * If that has another input, the branch that it belongs to may be on its way. So it goes to this run only after a
   * wait, as the run of a handler whose prompts change.
   */
  async claim(label: string, { prompt, settings, context }: Input): Promise<string> {
    const stored = this.#storedAs(label);
    const find = (fits: (input: Input) => boolean) => [...stored].find(([, input]) => fits(input))?.[0];
    for (;;) {
      const match =
        find((input) => input.prompt === prompt && input.settings === settings && input.context === context) ??
        find((input) => input.prompt === prompt && input.settings === settings) ??
        find((input) => input.prompt === prompt);
      const name = match ?? this.#next(label);
      if (match || !stored.get(name)?.prompt || !this.#isPatient) {
        stored.delete(name);
        this.#claimed.add(name);
        this.#claim.resolve();
        this.#claim = deferred();
        return name;
      }
      if (!(await this.state.hold(within(PATIENCE_MS, this.#claim.promise)))) this.#isPatient = false;
    }
  }

  #next(label: string): string {
    let count = 1;
    while (this.#claimed.has(numbered(label, count))) count++;
    return numbered(label, count);
  }

  #storedAs(label: string): Map<string, Input> {
    if (!this.#stored.has(label)) {
      const found: [number, Input][] = [];
      for (const [name, step] of this.state.journal.steps) {
        const match = name.startsWith(label) && /^(?:#(\d+))?\/model$/.exec(name.slice(label.length));
        const input = match && inputOf(step);
        if (input) found.push([Number(match[1] ?? 1), input]);
      }
      found.sort(([a], [b]) => a - b);
      this.#stored.set(label, new Map(found.map(([count, input]) => [numbered(label, count), input])));
    }
    return this.#stored.get(label)!;
  }
}
