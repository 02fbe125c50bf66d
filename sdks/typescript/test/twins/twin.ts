// The argument of an agent in a play: its row, its model, and what its tools have done.
import { createOpenAI } from "@ai-sdk/openai";
import { createOpenAICompatible } from "@ai-sdk/openai-compatible";
import type * as leasehold from "leasehold";
import type { AgentOptions, durable } from "leasehold/ai";

/** The fields that a runner reads. `tests/agents/README.md` of the repository describes them. */
export interface Case {
  id: string;
  api: "chat" | "responses";
  ci: boolean;
  agent: string;
  prompt: string;
  options: AgentOptions;
  given: Record<string, unknown>;
  votes: boolean[];
  budget: number;
}

export type Sdk = typeof leasehold & { durable: typeof durable };

const VOTES_MAX = 20;

/** It outlives the runs of a handler. Without `sdk` the play is plain. */
export class Twin {
  readonly budget = crypto.randomUUID();
  readonly effects: [string, string | null][] = [];
  readonly #counts = new Map<string, number>();
  runs = 0;
  asked = 0;
  /** The tokens that the library reports for the last conversation. */
  usage?: number;
  /** The error with which the last run has ended. */
  error?: unknown;

  constructor(
    readonly row: Case,
    readonly url: string,
    public sdk?: Sdk,
  ) {}

  model(name = "main") {
    const settings = { baseURL: this.url, apiKey: "none" };
    if (this.row.given.client === "compatible") return createOpenAICompatible({ name: "local", ...settings })(name);
    const openai = createOpenAI(settings);
    return this.row.api === "chat" ? openai.chat(name) : openai.responses(name);
  }

  /** Makes an agent or a function durable, unless the play is plain. */
  readonly wrap: typeof durable = (agent, options) =>
    this.sdk?.durable(agent, { budget: this.budget, ...this.row.options, ...options }) ?? agent;

  /** Records an effect with its idempotency key. */
  note(text: string): string {
    // The SDK of 0.3.0, whose journals some plays resume, calls it `key`.
    const step: (leasehold.Step & { key?(): string }) | undefined = this.sdk?.currentStep();
    this.effects.push([text, step?.key?.() ?? step?.idempotencyKey() ?? null]);
    return text;
  }

  /** Returns how often something has happened in this play, this time included. */
  count(name: string): number {
    return this.#counts.set(name, (this.#counts.get(name) ?? 0) + 1).get(name)!;
  }

  vote(): boolean {
    if (this.asked === VOTES_MAX) throw new Error("the agent does not stop asking");
    return this.row.votes[this.asked++] ?? true;
  }

  /** Makes a durable play go on in a new run. */
  async sleep(name = "sleep"): Promise<void> {
    await this.sdk?.currentSteps()!.sleep(name, { minutes: 1 });
  }
}
