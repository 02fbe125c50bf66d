// Names the tool calls of inner agents, which run inside the body of a step.
//
// Such calls cannot be steps themselves, but each needs an idempotency key that stays the same when the outer step is
// retried. The key derives from the call's name: the tool, a digest of its arguments, and a number if equal calls
// repeat.
//
// Two agents may make equal calls in a different order in the next try. A service would then give each agent the
// other's response. So if a try may have several agents, the journal records the *owner* of each name.
import { INNER } from "../steps/journal.js";
import type { RunState } from "../steps/state.js";
import { digest, labelOf, numbered } from "./names.js";
import { mark, Starts } from "./starts.js";

/** One run of an agent. */
export interface Agent {
  /** The digest of its input. */
  input: string;
  branch?: string;
  name?: string;
  /** The number of earlier runs with the same input and branch. */
  count: number;
}

/** Twins have the same input and branch, so only their starting order tells them apart. */
const isTwin = (a: Agent, b: Agent) => a.input === b.input && a.branch === b.branch;

const isSame = (a: Agent, b: Agent) => isTwin(a, b) && a.count === b.count;

/** The calls in one try of a step. */
export class InnerNames {
  readonly starts = new Starts<Agent>();
  readonly #agents: Agent[] = [];
  /** The names that calls in this try have received. */
  readonly #taken = new Set<string>();
  /** The journal entries with the owners of new names, until `record` queues them. */
  readonly #unrecorded: { name: string; value: string }[] = [];

  constructor(
    private readonly state: RunState,
    private readonly outerKey: string,
  ) {}

  add(agent: Agent): void {
    agent.count = this.#agents.filter((other) => isTwin(other, agent)).length;
    this.#agents.push(agent);
    if (this.starts.add(agent).some((other) => isTwin(other, agent))) mark(this.state, this.#unordered(agent));
  }

  /** Returns the name of a call, or `undefined` if that name may belong to another agent. */
  take(label: string, agent: Agent): string | undefined {
    const name = this.#choose(labelOf(label), agent);
    if (!name) return undefined;

    this.#taken.add(name);
    if (!this.#owner(name)) this.#unrecorded.push({ name: this.#entry(name), value: JSON.stringify(agent) });
    return name;
  }

  /**
   * Queues the owners of new names for the journal, and returns the name of the last entry. A single unnamed agent
   * outside any branch cannot be confused with another, so nothing is written for it.
   */
  record(): string | undefined {
    const maySwap = this.#agents.length > 1 || this.#agents.some(({ branch, name }) => branch ?? name);
    const entries = maySwap ? this.#unrecorded.splice(0) : [];
    for (const entry of entries) this.state.push({ kind: "result", ...entry });
    return entries.at(-1)?.name;
  }

  /** Finds the name that this call had in an earlier try, or a new one. Returns none if that is uncertain. */
  #choose(label: string, agent: Agent): string | undefined {
    const owned: { name: string; owner: Agent }[] = [];
    let free: string | undefined;
    // Collect the names of earlier tries. If equal agents started in no fixed order, nothing tells which had which
    // name.
    for (let count = 1; !free; count++) {
      const name = numbered(label, count);
      if (this.#taken.has(name)) continue;

      const owner = this.#owner(name);
      if (!owner) free = name;
      else if (this.state.journal.steps.has(this.#unordered(owner))) return undefined;
      else owned.push({ name, owner });
    }

    const own = owned.find(({ owner }) => isSame(owner, agent));
    if (own) return own.name;

    // These owners have not appeared in this try, so each may be this agent in a changed form.
    const absent = owned.filter(({ owner }) => !this.#isOther(owner, agent));
    const hasArrived = (owner: Agent) => this.#agents.some(({ branch }) => branch === owner.branch);

    // The owner had this input in another branch. If that branch has started a different agent in this try, the input
    // has moved here. Otherwise the owner may still be on its way.
    const moved = absent.find(({ owner }) => owner.input === agent.input);
    if (moved) return hasArrived(moved.owner) ? moved.name : undefined;

    // An owner in this branch is this agent with a changed input. Otherwise the call is new, which is certain only once
    // the branches of all absent owners have started an agent.
    const changed = absent.find(({ owner }) => owner.branch === agent.branch);
    return changed?.name ?? (absent.every(({ owner }) => hasArrived(owner)) ? free : undefined);
  }

  /** Returns true if the owner of a name is certainly not this agent. */
  #isOther(owner: Agent, agent: Agent): boolean {
    if (owner.name && agent.name && owner.name !== agent.name) return true;
    return this.#agents.some((one) => isSame(one, owner) || (one.input === owner.input && one.input !== agent.input));
  }

  /** Names the entry that says that this agent and an equal one started in no fixed order. */
  #unordered({ input }: Agent): string {
    return this.#entry(input);
  }

  /** Returns the agent that had this name in an earlier try, if the journal records one. */
  #owner(name: string): Agent | undefined {
    return this.state.journal.json(this.#entry(name)) as Agent | undefined;
  }

  /** Returns the name of the journal entry for a name within this outer step. */
  #entry(name: string): string {
    return `${INNER}key/${digest(`${this.outerKey}\n${name}`)}`;
  }
}
