// Reads the runs of an AI agent from the journal, and names the entries that describe them.
import { INNER, type Journal, type Step } from "../steps/journal.js";
import { detailOf } from "./failures.js";
import { DIGESTS, type Input } from "./input.js";
import { digest, numbered } from "./names.js";
import type { Response } from "./responses.js";

/** Reads the input that was stored with a model call's response or error. */
function inputOf(step: Step | undefined): Input | undefined {
  if (step?.kind === "failed") return detailOf(step.failure.reason)?.input ?? {};
  if (step?.kind !== "result" || typeof step.value !== "string") return undefined;
  const stored = Object(JSON.parse(step.value)) as Input;
  const keys = [...DIGESTS, "sameAs", "branch", "isDynamic", "isChecked"] as const;
  return Object.fromEntries(keys.filter((key) => key in stored).map((key) => [key, stored[key]]));
}

/** The stored runs of the agents with one name. */
export class StoredRuns {
  /** The inputs that earlier runs of the handler have stored, in the order of their numbers. */
  readonly inputs = new Map<number, Input>();
  /** True if an earlier run of the handler has started one of these runs, even if it then abandoned the run. */
  readonly hasStarted: boolean;

  constructor(
    private readonly journal: Journal,
    private readonly label: string,
  ) {
    const numbers = new Set<number>();
    for (const step of [...journal.steps.keys(), ...journal.givenUp.keys()]) {
      const name = step.startsWith(INNER) ? step.slice(INNER.length) : step;
      const match = name.startsWith(label) && /^(?:#(\d+))?\/(model|start)$/.exec(name.slice(label.length));
      if (match) numbers.add(Number(match[1] ?? 1));
    }
    this.hasStarted = numbers.size > 0;

    for (const number of [...numbers].sort((a, b) => a - b)) {
      const input = this.input(number);
      if (!input) continue;
      for (const same of input.sameAs ?? []) this.inputs.set(same, { ...input, branch: this.inputs.get(same)?.branch });
      this.inputs.set(number, input);
    }
  }

  /** Returns false if an SDK without the rule for parallel runs has stored one of the runs. */
  areChecked(): boolean {
    return [...this.inputs.values()].every((input) => input.isChecked || !input.prompt);
  }

  /**
   * Returns the input of a stored run. The one in its first response counts before the one in its start entry, because
   * a run with a different input may have taken the number over since the start.
   */
  input(number: number): Input | undefined {
    const { steps } = this.journal;
    const answered = inputOf(steps.get(`${numbered(this.label, number)}/model`));
    return answered?.prompt ? answered : (inputOf(steps.get(this.startName(number))) ?? answered);
  }

  /** Returns the first response of a stored run. */
  response(number: number): Response | undefined {
    const stored = this.journal.json(`${numbered(this.label, number)}/model`);
    return (Object(stored) as { response?: Response }).response;
  }

  /** Returns the name of the run that has adopted this unnamed run, if any. */
  adopter(number: number): string | undefined {
    return this.journal.json(this.adoptionName(number)) as string | undefined;
  }

  /** Names the journal entry that records a run's input before the run has a response. */
  startName(number: number): string {
    return `${INNER}${numbered(this.label, number)}/start`;
  }

  /** Names the journal entry that says which named run has adopted this unnamed one. */
  adoptionName(number: number): string {
    return `${INNER}named/${digest(numbered(this.label, number))}`;
  }
}
