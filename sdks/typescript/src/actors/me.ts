// Builds `me`, the first argument of an actor's method. Through it the method changes the state, sends messages and
// sets reminders. The `Activation` collects all of that, to be stored when the method returns.
import type { Wire } from "../api/types.js";
import { childPolicy, type Policy, request, type TaskLike } from "../core/task.js";
import { type Duration, epochMs, ifNegative, toMs } from "../core/time.js";
import type { Steps } from "../steps/api.js";
import type { Context } from "../worker/context.js";
import type { Activation } from "./activation.js";
import {
  type Address,
  type AnyAddress,
  type Calls,
  calls,
  type InOf,
  message,
  type MessageOptions,
  type OutOf,
  posted,
  type TellOptions,
} from "./actor.js";

/**
 * The time of `me.remind`. `after` and `at` replace the reminder of this name. `within` keeps an earlier time, so that
 * steady traffic does not put it off. `every` repeats it, and keeps its rhythm if the period is the same.
 * With both `at` and `every`, it repeats from that time on.
 */
export type ReminderTime = { after: Duration } | { at: Date } | { within: Duration } | { every: Duration; at?: Date };

/** The actor in one of its methods. All changes are stored together when that returns, and dropped if it throws. */
export interface Me<State = unknown, M = unknown> {
  /** The actor's state. Change it in place or replace it, but not in the body of a step. */
  state: State;
  /** The key of this actor: `"ann"` for `Cart.at("ann")`. */
  readonly key: string;
  /** The server's time at this message's first run. Only a retry after an error before any step has a new one. */
  readonly now: Date;
  /** The server's time at which this message was stored. Judge by it whether a bid or an answer has come in time. */
  readonly sentAt: Date;
  /** The `ctx` of this message, for its stream, its budgets and its log. */
  readonly ctx: Context;
  /** Sends a message to this actor or to another, as `me.tell(Wallet.at(key)).credit(5)`, or starts a task. */
  tell(): Calls<M, TellOptions, void>;
  tell<Theirs>(to: Address<unknown, Theirs>): Calls<Theirs, TellOptions, void>;
  tell<Sent>(task: TaskLike<Sent>, payload: NoInfer<Sent>, options?: Policy): void;
  /** Sends this actor a message later, as `me.remind("idle", { after: { days: 1 } }).clear()`. */
  remind(name: string, time: ReminderTime): Calls<M, MessageOptions, void>;
  /** Removes a reminder, and cancels its waiting message. */
  forget(name: string): void;
  /** Resets the state and forgets all reminders. Unless it changes again, nothing of it stays stored. */
  delete(): void;
}

/** The code of an actor's methods. */
export type MethodHandlers<State, M> = {
  [Name in keyof M]: (
    me: Me<State, M>,
    argument: InOf<M[Name]>,
    steps: Steps,
  ) => OutOf<M[Name]> | Promise<OutOf<M[Name]>>;
};

/** Checks the time of a reminder, and converts it to the fields of the HTTP API. */
function timeOf(time: ReminderTime): Partial<Wire["ReminderChange"]> {
  const [word = "", ...more] = Object.keys(time ?? {});
  if (more.length === 1 && "every" in time && "at" in time) {
    return { ...timeOf({ every: time.every }), ...(time.at !== undefined && timeOf({ at: time.at })) };
  }
  if (more.length > 0 || !["after", "at", "within", "every"].includes(word)) {
    throw new TypeError(
      "remind() needs exactly one of after, within, every (durations) or at (a Date), or every together with at; " +
        "for example { after: { days: 1 } }",
    );
  }
  if ("at" in time) return { at: epochMs(time.at!, "at") };
  return { [`${word}_ms`]: toMs(ifNegative(Object.values(time as Record<string, Duration>)[0] ?? {}, 0), word) };
}

/**
 * Builds `me` for one message. Pure methods run in batches, where only the first message has a lease, and so a `ctx`. A
 * later one that reads `ctx` fails in the batch, and then runs again as the first of its own.
 */
export function meOf(activation: Activation, sentAt: number, ctx?: Context): Me {
  const { address, draft, lease } = activation;
  const { now } = lease.task.actor!;
  const tell = (to: AnyAddress | TaskLike = address, payload?: unknown, options: Policy = {}) => {
    if (typeof to === "string" || !("actor" in to)) {
      return activation.tell(posted(request(to, payload, childPolicy(options), lease.codec), lease.codec));
    }
    return calls(to.actor, (...call) => activation.tell(message(to, ...call, lease.codec), to));
  };

  return {
    get state() {
      return draft.value;
    },
    set state(value) {
      draft.value = value;
    },
    get ctx() {
      if (!ctx) throw activation.misuse("ctx is not available in a batched call");
      return ctx;
    },
    key: address.key,
    now: new Date(now),
    sentAt: new Date(sentAt),
    tell: tell as Me["tell"],
    remind(name, time) {
      const change = { ...timeOf(time), name };
      activation.unfinished.add(name);
      return calls(address.actor, (method, argument, options: TellOptions) => {
        if (options.idempotencyKey !== undefined)
          throw new TypeError("remind() does not accept idempotencyKey: reminders are unique by name");
        activation.remind({ ...change, message: message(address, method, argument, options, lease.codec) });
      });
    },
    forget: (name) => activation.remind({ name }),
    delete: () => activation.delete(),
  };
}
