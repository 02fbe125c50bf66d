// Builds a flow, a graph of executions that is submitted in one call, and defines the handle of a submitted flow. A
// *member* is one execution of a flow, and its *upstreams* are the members that it waits for.
import type { Wire } from "../api/types.js";
import type { Schema } from "../core/codec.js";
import { isOutage } from "../core/errors.js";
import { share } from "../core/share.js";
import { type Policy, request, type TaskLike, toTask } from "../core/task.js";
import { toMs } from "../core/time.js";
import { performance } from "../core/timers.js";
import { ENDED, Execution, type Link, type WaitOptions } from "./execution.js";
import { warnOfOwnGroup } from "./groups.js";

/** The `name` and the `output` schema of a flow's execution. Pass it as `after` or `takes` of a later member. */
export interface Member<Out = unknown> {
  readonly name: string;
  readonly output?: Schema<Out>;
}

type Members<Out = unknown> = Member<Out> | readonly Member<Out>[];

/** The options of `flow.add`: the member's upstreams, and its policy. */
export interface MemberOptions<Sent = unknown> extends Policy {
  /** The members that must succeed first. */
  after?: Members;
  /** As `after`, and the result becomes the payload. Several need `results` or a `quorum`. */
  takes?: Members<Sent>;
  /** Runs once this many of them have succeeded. */
  quorum?: number;
  /** Says whether to cancel the upstreams that are still open once the `quorum` is met. A quorum needs it. */
  cancelRest?: boolean;
  /** Runs once they have ended in any way. */
  always?: boolean;
  /** Makes the payload `{ payload, results }`, with their results by name. */
  results?: boolean;
}

/** A graph of executions. Get one from `client.flow`, `add` its members, and `submit` it. */
export class Flow {
  static {
    share(this, "Flow");
  }

  readonly #link: Link;
  readonly #namespace?: string;
  /** The flow as the HTTP API takes it. */
  readonly request: { kind: string; members: Wire["ScheduledMember"][]; edges: Wire["ScheduledEdge"][] };

  constructor(link: Link, kind: string, namespace?: string) {
    this.#link = link;
    this.#namespace = namespace;
    this.request = { kind, members: [], edges: [] };
  }

  /** Adds a member. One that `takes` a result needs no payload of its own. */
  add<Sent, Out>(
    name: string,
    task: TaskLike<Sent, Out>,
    payload?: NoInfer<Sent> | null,
    options: MemberOptions<NoInfer<Sent>> = {},
  ): Member<Out> {
    const { after = [], takes = [], quorum, cancelRest, always, results, ...policy } = options;
    checkQuorum(name, options);
    const on_satisfied = cancelRest ? "cancel_remaining" : "let_run";
    this.request.members.push({
      name,
      ...request(task, payload, policy, this.#link.connection.codec),
      after: [after].flat().map((member) => member.name),
      join: quorum === undefined ? undefined : { kind: "quorum", k: quorum, on_satisfied },
      run: always ? "always" : undefined,
      results,
    });
    for (const { name: upstream } of [takes].flat()) {
      this.request.edges.push({ upstream, downstream: name, data_passing_ref: "result" });
    }
    return { name, output: toTask(task).output };
  }

  /** Stores all members. A second submit with the same `id`, a UUID, creates nothing. */
  async submit({ id = crypto.randomUUID() }: { id?: string } = {}): Promise<FlowRun> {
    if (this.request.members.length === 0)
      throw new TypeError("A flow needs at least one member; add one before you submit it");
    for (const { policy } of this.request.members) warnOfOwnGroup(policy?.group);
    const flow = { ...this.request, flow_id: id, namespace: this.#namespace };
    const answer = await this.#link.connection.call("create_flow", flow, { repeatable: true });
    // The response has one field, named after its outcome. Each outcome carries the ids of the members.
    const [created] = Object.values<Wire["CreatedFlow"]>(answer);
    return new FlowRun(this.#link, id, created?.ids ?? {});
  }
}

/** If a flow has more members than this, `wait` lists them instead of sending a request for each. */
const SINGLE_WAITS_MAX = 20;

/** The handle of the submitted flow `id`. */
export class FlowRun {
  readonly #link: Link;

  constructor(
    link: Link,
    readonly id: string,
    /** The id of each member's execution, by name. */
    readonly ids: Readonly<Record<string, string>>,
  ) {
    this.#link = link;
  }

  /** Returns the handle of a member's execution, as for its result. */
  member<Out>(member: Member<Out> | string): Execution<Out> {
    const { name, output } = typeof member === "string" ? { name: member, output: undefined } : member;
    if (!Object.hasOwn(this.ids, name)) throw new TypeError(`The flow has no member ${JSON.stringify(name)}`);
    return new Execution(this.#link, this.ids[name]!, output);
  }

  /** Waits until every member has ended, and returns their states by name. */
  async wait({ timeout, signal }: WaitOptions = {}): Promise<Record<string, Wire["PublicState"]>> {
    const until = performance.now() + (toMs(timeout, "timeout") ?? 0);
    const waitFor = (name: string) => {
      const left = timeout && { milliseconds: Math.max(0, until - performance.now()) };
      return this.member(name).wait({ timeout: left, signal });
    };

    // Most members have usually ended by the time that the last one has, so one list replaces their requests.
    const names = Object.keys(this.ids);
    let ended = new Map<string, Wire["PublicState"]>();
    if (names.length > SINGLE_WAITS_MAX) {
      await waitFor(names.at(-1)!);
      try {
        ended = await this.#ended(signal);
      } catch (error) {
        // The waits for the single members outlast an outage.
        if (!isOutage(error)) throw error;
      }
    }

    const states: [string, Wire["PublicState"]][] = [];
    for (const name of names) states.push([name, ended.get(name) ?? (await waitFor(name))]);
    return Object.fromEntries(states);
  }

  /** Returns the states of the members that have ended, by name. */
  async #ended(signal?: AbortSignal): Promise<Map<string, Wire["PublicState"]>> {
    const ended = new Map<string, Wire["PublicState"]>();
    let cursor: number | undefined;
    do {
      const args = { flow_id: this.id, cursor, limit: 1000 };
      const page = await this.#link.connection.call("list_flow_members", args, { signal });
      for (const { name, public_state } of page.members) {
        if (name && ENDED.includes(public_state)) ended.set(name, public_state);
      }
      cursor = page.next_cursor ?? undefined;
    } while (cursor !== undefined);
    return ended;
  }

  /** Returns `public_flow_state`, the counts and the joins. */
  status(): Promise<Wire["DescribeFlowAnswer"]> {
    return this.#link.connection.call("describe_flow", { flow_id: this.id });
  }

  /** Cancels all members that have not ended. */
  async cancel(reason?: string): Promise<void> {
    await this.#link.connection.call("cancel_flow", { flow_id: this.id, reason });
  }

  /** Runs the failed members again, or all from the member `from` on. `force` is as for one execution. */
  async replay({ from, force }: { from?: string; force?: boolean } = {}): Promise<void> {
    await this.#link.connection.call("replay_flow", { flow_id: this.id, from, force });
  }
}

/** Refuses a quorum that leaves open what happens to the other upstreams. */
function checkQuorum(name: string, { after = [], takes = [], quorum, cancelRest }: MemberOptions): void {
  const upstreams = new Set([after, takes].flat().map((member) => member.name));
  if (quorum === undefined || quorum >= upstreams.size || cancelRest !== undefined) return;
  throw new TypeError(
    `${name}: pass cancelRest: true to cancel the other upstreams once the quorum is met, or false to let them run`,
  );
}
