// Names the tool calls of the agents in the body of a step. Their idempotency keys derive from those names.
//
// Equal calls are numbered. Two agents may make them in another order in the next try, and a service would then give
// each the other's response. So once a try has several agents, the journal records which agent has which number.
import { INNER } from "../steps/journal.js";
import type { State } from "../steps/state.js";
import { digest, labelOf, numbered } from "./names.js";

/** The calls in one try of a step. An agent is identified by a digest of its input. */
export class InnerNames {
  readonly agents = new Set<string>();
  readonly #taken = new Set<string>();
  readonly #unrecorded: { name: string; value: string }[] = [];

  constructor(
    private readonly state: State,
    private readonly outerKey: string,
  ) {}

  take(label: string, agent: string): string {
    const name = this.#choose(labelOf(label), agent);
    this.#taken.add(name);
    if (!this.#owner(name)) this.#unrecorded.push({ name: this.#entry(name), value: JSON.stringify(agent) });
    return name;
  }

  /** Queues the owners of the names for the journal. Returns the name of the last entry. */
  record(): string | undefined {
    const entries = this.agents.size > 1 ? this.#unrecorded.splice(0) : [];
    for (const entry of entries) this.state.push({ kind: "result", ...entry });
    return entries.at(-1)?.name;
  }

  /** Prefers the agent's own name, and then that of an absent agent, whose input may only have changed. */
  #choose(label: string, agent: string): string {
    let inherited: string | undefined;
    for (let count = 1; ; count++) {
      const name = numbered(label, count);
      if (this.#taken.has(name)) continue;

      const owner = this.#owner(name);
      if (!owner) return inherited ?? name;
      if (owner === agent) return name;
      if (!this.agents.has(owner)) inherited ??= name;
    }
  }

  #owner(name: string): string | undefined {
    const step = this.state.journal.steps.get(this.#entry(name));
    return step?.kind === "result" ? (JSON.parse(step.value as string) as string) : undefined;
  }

  #entry(name: string): string {
    return `${INNER}key/${digest(`${this.outerKey}\n${name}`)}`;
  }
}
