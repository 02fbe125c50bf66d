// Turns the calls of an agent into steps, whatever its library.
import { fitted, sizeOf } from "../core/codec.js";
import { Permanent, refuseUnknown } from "../core/errors.js";
import { builtin } from "../core/node.js";
import type { Steps } from "../steps/steps.js";
import { Wait } from "../steps/wait.js";
import { type Context, reserve } from "../worker/context.js";
import { type Current, current, currentSteps } from "../worker/current.js";

const LABEL_BYTES_MAX = 120;
const SUBJECT_BYTES_MAX = 4096;

/** The options of `durable`. */
export interface AgentOptions {
  /** Begins the names of the steps. The default is the agent's `id`, or `agent`. */
  name?: string;
  /** Counts the `tokens` of each model call. */
  budget?: string;
  /** The tokens that the budget must have left before a model call. The default is 1. */
  reserve?: number;
  /** The wait for a tool that needs approval. The default is `Wait.approval()`. */
  approval?: Wait;
  /** Shows a tool's arguments in the subject of its approval, which is never encrypted. The default is true. */
  showArguments?: boolean;
  /** Sends the model's text to the execution's stream. The default is true. */
  stream?: boolean;
}

export function checkOptions(options: AgentOptions): void {
  const { name, budget, reserve = 1, approval, showArguments, stream, ...rest } = options;
  refuseUnknown(rest, "An agent");
  if (!(reserve >= 1)) throw new RangeError("reserve must be at least 1, or a spent budget would stop nothing");
}

const digest = (text: string) => builtin("node:crypto").createHash("sha256").update(text).digest("hex").slice(0, 16);

class Names extends Map<string, number> {
  /** Returns a name that is new and valid. A model chooses the ids in a label, and may repeat them. */
  take(given: string): string {
    const clean = fitted(given, LABEL_BYTES_MAX - 17).replaceAll("#", "_");
    const label = clean === given ? given : `${clean}~${digest(given)}`;
    const count = (this.get(label) ?? 0) + 1;
    this.set(label, count);
    return count === 1 ? label : `${label}#${count}`;
  }
}

/** The state that all agents in one run of a handler share. An execution suspends for one approval at a time. */
const shared = new WeakMap<Context, { names: Names; asking: Promise<unknown> }>();

/** One run of an agent. In the body of a step, its calls belong to that step and only their usage counts. */
export class Calls {
  readonly #names = new Names();
  readonly #name: string;
  readonly #steps?: Steps;

  private constructor(
    private readonly handler: Current,
    private readonly options: AgentOptions,
    private readonly prompt: string,
  ) {
    if (!shared.has(handler.ctx)) shared.set(handler.ctx, { names: new Names(), asking: Promise.resolve() });
    const steps = currentSteps();
    const { name = "agent" } = options;
    this.#name = steps ? shared.get(handler.ctx)!.names.take(name) : name;
    this.#steps = steps?.scope(this.#name);
  }

  /** Returns none outside a handler. Refuses a handler that cannot store the calls. */
  static begin(options: AgentOptions, prompt: unknown): Calls | undefined {
    const handler = current();
    if (handler && !handler.steps) {
      throw new Permanent("a durable agent needs a handler with the parameter steps", { category: "step_refused" });
    }
    return handler && new Calls(handler, options, digest(JSON.stringify(prompt ?? null)));
  }

  get streams(): boolean {
    return !!this.#steps && (this.options.stream ?? true);
  }

  /** Adds the signal of the running body to that of the agent's caller. */
  signal(own: AbortSignal | undefined): AbortSignal {
    return AbortSignal.any([this.handler.ctx.signal, ...(own ? [own] : [])]);
  }

  run<T>(label: string, body: () => Promise<T>): Promise<T> {
    return (this.#steps?.run<unknown>(this.#names.take(label), body) as Promise<T> | undefined) ?? body();
  }

  /** Stores the response of `ask`, which also returns its tokens. A stored call is not counted again. */
  async model<T>(ask: () => Promise<[T, number]>): Promise<T> {
    const stored = await this.run("model", async () => {
      return { prompt: this.prompt, response: await this.#counted(ask) };
    });
    if (stored.prompt !== this.prompt) {
      const { lease, ctx } = this.handler;
      const remedy = "make the prompt from steps, and start agents in the same order";
      lease.host.warnOnce(`${ctx.kind} gives the agent "${this.#name}" responses to another prompt; ${remedy}.`);
    }
    return stored.response;
  }

  async #counted<T>(ask: () => Promise<[T, number]>): Promise<T> {
    const { budget, reserve: tokens = 1 } = this.options;
    const { lease, ctx } = this.handler;
    if (budget === undefined) return (await ask())[0];
    const reserved = await reserve(lease, budget, { tokens });
    try {
      const [response, tokens] = await ask();
      await reserved.settlePaid({ tokens });
      if (!tokens)
        lease.host.warnOnce(`${ctx.kind} calls a model that reports no usage, so its budget limits nothing.`);
      return response;
    } finally {
      await reserved[Symbol.asyncDispose]();
    }
  }

  /** Splits a text that would not fit into a frame. */
  async emit(text: string): Promise<void> {
    for (const [piece] of text.matchAll(/.{1,8192}/gsu)) await this.handler.ctx.emit(piece);
  }

  async isApproved(tool: string, id: string, input: unknown): Promise<boolean> {
    const steps = this.#steps;
    const state = shared.get(this.handler.ctx)!;
    const { approval = Wait.approval() } = this.options;
    if (!steps) {
      const remedy = "give that tool to the outer agent, or run the inner one from the handler";
      const reason = `${tool} needs approval inside a step, which cannot wait; ${remedy}`;
      throw new Permanent(reason, { category: "wait_refused" });
    }
    const { showArguments } = this.options;
    const { lease, ctx } = this.handler;
    if (showArguments === undefined && lease.codec.layers.length > 0 && !("subject" in approval.rules)) {
      const remedy = "give the agent showArguments: false, or true to accept that";
      lease.host.warnOnce(`${ctx.kind} stores the arguments of "${tool}" unencrypted for its voters; ${remedy}.`);
    }
    const name = this.#names.take(`${tool}/${id}/approval`);
    const whole = showArguments === false ? tool : `${tool} ${JSON.stringify(input)}`;
    const subject = sizeOf(whole) > SUBJECT_BYTES_MAX ? `(cut from ${sizeOf(whole)} bytes) ${whole}` : whole;
    const resumed = state.asking.then(() => steps.wait(name, { ...approval, rules: { subject, ...approval.rules } }));
    state.asking = Promise.allSettled([resumed]);
    return (await resumed).isApproved;
  }
}
