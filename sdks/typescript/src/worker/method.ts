// Runs the messages of a durable actor, and reports them in one `finish_messages` call.
//
// The task is the *front*, the first message in the mailbox. If its method is pure, the task also carries *followers*,
// later messages that run under the same lease. A follower that cannot run is left out, and becomes the next front.
import { Activation, type Ended } from "../actors/activation.js";
import { type AnyActor, laneOf, type Method, type Methods, taskOf } from "../actors/actor.js";
import type { Members } from "../actors/defaults.js";
import { type Me, meOf } from "../actors/me.js";
import { checkNumbers, Draft, STATE_BYTES_MAX, type Stored, storedOf, Unreadable } from "../actors/state.js";
import type { Wire } from "../api/types.js";
import { decode, type Encoded, mayBeRounded, sizeOf, withValue } from "../core/codec.js";
import { isRejection, Permanent } from "../core/errors.js";
import { performance } from "../core/timers.js";
import { DEFAULTS } from "../steps/journal.js";
import type { RunState } from "../steps/state.js";
import type { Steps } from "../steps/api.js";
import { type Deployment, encodeResult, invoke, NO_STEPS, type Registration } from "./handle.js";
import type { Lease } from "./lease.js";
import { failure, type Outcome, outcomeOf } from "./outcome.js";

/** The time after which no further follower starts. */
const BATCH_MS = 100;

/** The tells and reminders at which a batch ends. A single message may have more. */
const ITEMS_MAX = 96;

/** The outcomes of one batch. With the largest state they stay below the server's 4 MiB. */
const BYTES_MAX = 2 << 20;

type Follower = Wire["Follower"] & { sent_at: number };

export interface MethodRegistration extends Omit<Registration, "handler" | "actor"> {
  actor: AnyActor;
  method: Method;
  /** True if its code takes a missing argument and `null` alike. A follower does not show which it has. */
  ignoresNull: boolean;
  call(me: Me, argument: unknown, steps: Steps): unknown;
}

/** The handler is called with `handlers` as `this`, so that one method can call another directly. */
export function methodRegistration(actor: AnyActor, name: string, handlers: object): MethodRegistration {
  const task = taskOf(actor, name);
  const method = (actor.methods as Methods)[name];
  const handler = (handlers as Record<string, MethodRegistration["call"] | undefined>)[name];
  if (!method || typeof handler !== "function")
    throw new TypeError(`${task.kind} must be declared in actor() and implemented as a function in worker.actor()`);
  if (handler.length > 3)
    throw new TypeError(
      `${task.kind}: an actor method takes at most (me, argument, steps); put several values into one object`,
    );
  if (method.pure && handler.length > 2)
    throw new TypeError(`${task.kind}: a pure method cannot use steps; remove the steps parameter or the pure option`);
  const lane = task.policy.lane ?? laneOf(actor);
  // Such a method either takes no argument, or has a default for it, which `length` does not count.
  const ignoresNull = handler.length === 1;
  return {
    ...{ actor, method, ignoresNull, task: { ...task, policy: { ...task.policy, lane } } },
    // Any method parks on a state that it cannot read.
    takesSteps: true,
    call: (me, argument, steps) => handler.call(handlers, me, ignoresNull ? (argument ?? undefined) : argument, steps),
  };
}

/**
 * Returns true if an unchanged state should be written again, to encrypt it with the current key. The server accepts no
 * state if all messages were rejected, or if encryption makes the state too large.
 */
function needsNewKey(lease: Lease, ends: Ended[]): boolean {
  if (!lease.hasStaleState || ends.every(({ isRejected }) => isRejected)) return false;
  return lease.codec.size(sizeOf(ends.at(-1)!.stored?.text)) <= STATE_BYTES_MAX;
}

/** One run of a claimed message, with its followers. */
export class MessageRun {
  #front?: Activation;
  /** The number of messages in the batch. */
  #count = 0;

  constructor(
    private readonly lease: Lease,
    private readonly own: MethodRegistration,
    private readonly deployment: Deployment,
  ) {}

  /** Runs the front and its followers, and returns the JSON body of `finish_messages`. */
  async start(steps: Steps, state: RunState): Promise<string> {
    const { lease, own } = this;
    const { actor: part, id, execution_id, handle } = lease.task;
    if (part?.name !== own.actor.name || part.ordered) {
      const remedy = "send it with client.actor or `leasehold actor tell`";
      throw new Permanent(`${own.task.kind} is an actor method, but was submitted as a task; ${remedy}`, {
        category: "actor_misused",
      });
    }

    const snapshot = JSON.parse(part.stored) as Wire["ActorSnapshot"];
    const before = storedOf(snapshot);
    const ends: Ended[] = [];
    const { pure } = own.method;
    const call = (activation: Activation) => {
      this.#front = state.actor.activation = activation;
      const handler: Registration["handler"] = (argument, steps, ctx) =>
        own.call(meOf(activation, part.sent_at, ctx), argument, steps);
      return invoke(lease, { task: own.task, handler }, this.deployment.middleware, pure ? NO_STEPS : steps, state);
    };

    try {
      checkNumbers(own.actor, part.stored);
      // An earlier run of this message may have stored generated defaults of the state, such as a random id.
      const drawn = state.journal.json(DEFAULTS) as Members | undefined;
      ends.push(await this.#end(own, execution_id, before, call, drawn));
    } catch (error) {
      if (error instanceof Unreadable && !state.actor.activation) state.end({ type: "misuse", reason: error.message });
      throw error;
    }

    if (pure) await this.#follow(ends, JSON.parse(part.followers ?? "[]") as Follower[]);
    this.#count = ends.length;

    const after = ends.at(-1)!.stored;
    const changed = after === before && !needsNewKey(this.lease, ends) ? undefined : after;
    const fields = {
      execution_id: id,
      handle,
      version: snapshot.version,
      pure,
      schema: changed?.schema,
      delete: before && !after,
    };
    // The state and the outcomes are already JSON text, so they are spliced in before the closing brace.
    const head = withValue(fields, changed?.text, "state", "").slice(0, -1);
    return `${head},"messages":[${ends.map(({ message }) => message).join()}]}`;
  }

  /** Turns a completion into a finish. A body that nobody awaited may have misused the actor since the method's end. */
  conclude(outcome: Outcome): Outcome {
    if (outcome.type !== "complete") return outcome;
    if (this.#front?.fault) return outcomeOf(this.lease, this.#front.fault);
    return { type: "finish", body: outcome.result as string, hasFollowers: this.#count > 1 };
  }

  /** Runs one message. The rejection of a pure one is an outcome too, so that its batch goes on. */
  async #end(
    { actor, method, task }: MethodRegistration,
    execution_id: string,
    stored: Stored,
    call: (activation: Activation) => Promise<Encoded>,
    drawn?: Members,
  ): Promise<Ended> {
    const address = { actor, key: this.lease.task.actor!.key };
    const once = async () => {
      const activation = new Activation(
        this.lease,
        address,
        await Draft.open(actor, stored, drawn),
        task.kind,
        !!method.holdsKey,
      );
      return activation.run(execution_id, () => call(activation));
    };
    try {
      if (method.pure && this.deployment.testing?.rerun) await once();
      return await once();
    } catch (error) {
      if (!method.pure || !isRejection(error) || this.lease.reason) throw error;
      const { reason, category } = failure(error.message, error.category, true);
      const message = JSON.stringify({ execution_id, rejected: { reason, category } });
      return { message, stored, items: 0, isRejected: true };
    }
  }

  /** Appends the outcomes of followers, up to the first that must run as a front. */
  async #follow(ends: Ended[], followers: Follower[]): Promise<void> {
    const until = performance.now() + BATCH_MS;
    let items = ends[0]!.items;
    let bytes = sizeOf(ends[0]!.message);
    for (const { execution_id, execution_kind, payload, sent_at } of followers) {
      const next = this.deployment.handlers.get(execution_kind);
      const last = ends.at(-1)!;
      if (last.tellsItself || performance.now() >= until) return;
      if (!next?.actor || !next.method.pure || (payload === null && !next.ignoresNull)) return;
      // As the front, it is read from its stored text, which shows whether a number is rounded.
      if (mayBeRounded(payload)) return;
      const call = async (activation: Activation) => {
        const argument = await decode(JSON.stringify(payload), next.task.input, "the payload");
        return encodeResult(this.lease, next.task, await next.call(meOf(activation, sent_at), argument, NO_STEPS));
      };
      // One that fails is the next front, and its error is reported then.
      const [end] = await Promise.allSettled([this.#end(next, execution_id, last.stored, call)]);
      if (end.status === "rejected") return;
      if ((items += end.value.items) > ITEMS_MAX || (bytes += sizeOf(end.value.message)) > BYTES_MAX) return;
      ends.push(end.value);
    }
  }
}
