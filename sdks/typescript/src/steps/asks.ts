// Implements `steps.ask` and `steps.tell`. Each message to an actor is a child execution of the workflow, so the
// journal ensures that it is sent exactly once. An ask waits for the method's result, and a tell does not.
import { type AnyAddress, calls, message, type OutOf, type SentOf, taskOf, type TellOptions } from "../actors/actor.js";
import { spawnChild } from "./children.js";
import type { Site } from "./site.js";

/** The methods that take this argument. */
type Taking<M, Sent> = { [Name in keyof M]: [Sent] extends [SentOf<M[Name]>] ? Name : never }[keyof M];

export interface StepAskOptions<Undo = string> extends TellOptions {
  /** The method that gets the same argument if the ask has completed and this execution ends without success. */
  undo: Undo | null;
}

export type StepAsks<M> = ((method: string, argument: unknown, options: StepAskOptions) => Promise<unknown>) & {
  readonly [Name in keyof M]: (
    argument: SentOf<M[Name]>,
    options: StepAskOptions<Taking<M, SentOf<M[Name]>>>,
  ) => Promise<OutOf<M[Name]>>;
};

export function asks<Typed>(site: Site, to: AnyAddress): Typed {
  return calls<Typed, StepAskOptions>(to.actor, (method, argument, { undo, ...options }) => {
    if (undo === undefined)
      throw new TypeError(
        "steps.ask needs the option undo: name the method that reverses this call if the workflow does not succeed, " +
          "or pass undo: null if there is nothing to reverse",
      );
    if (undo !== null && options.idempotencyKey !== undefined && !site.state.journal.steps.has(site.name)) {
      throw new TypeError(
        "An ask with an idempotencyKey cannot have an undo, because other callers may rely on its result; " +
          "pass undo: null",
      );
    }
    site.claim().state.actor.noteMessage(site.name);
    if (undo !== null) site.state.abandoned.noteRisk(site.name);
    if (site.state.actor.activation?.hasTold(to) && !site.state.journal.steps.has(site.name)) {
      site.misuse(
        "this ask would arrive before an earlier tell to the same actor, because tell only sends when the method " +
          "returns; use ask for both to keep their order",
      );
    }
    return spawnChild(site, taskOf(to.actor, method).output, () => ({
      child: message(to, method, argument, options, site.state.lease.codec),
      undo: undo === null ? undefined : message(to, undo, argument, { lane: options.lane }, site.state.lease.codec),
    })).result();
  });
}

export function tells<Typed>(site: Site, to: AnyAddress): Typed {
  return calls<Typed, TellOptions>(to.actor, (...call) => {
    const { state, name } = site.claim();
    state.actor.activation?.forbid(
      site,
      "steps.tell would send the message even if the actor method later fails; use me.tell",
    );
    state.actor.noteMessage(name);
    // Nobody may await the child, so a wrong argument is thrown here.
    const child = state.journal.steps.has(name)
      ? undefined
      : { ...message(to, ...call, site.state.lease.codec), detached: true };
    return spawnChild(site, undefined, () => ({ child }));
  });
}
