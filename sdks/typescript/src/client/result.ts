// Waits for the end of an execution and reads its result, in one request if the API key may read results.
import { type Connection, segment } from "../api/connection.js";
import type { Reply } from "../api/transport.js";
import type { Wire } from "../api/types.js";
import { isRefused, ResultErased } from "../core/errors.js";
import { performance } from "../core/timers.js";

export interface End {
  state: Wire["PublicState"];
  /** Set if the result came with the end. Its `bytes` are absent if the execution has none. */
  stored?: { bytes?: Uint8Array; erasedHeader?: string };
}

const pathOf = (id: string) => `/v1/executions/${segment(id, "id")}/result`;

async function read(reply: Reply) {
  const bytes = await reply.bytes();
  const state = reply.header("leasehold-state") as End["state"] | undefined;
  return { state, bytes: reply.status === 204 ? undefined : bytes, erasedHeader: reply.header("leasehold-erased") };
}

export class Results {
  constructor(private readonly connection: Connection) {}

  /** Returns none if the execution has not ended within `waitMs`. */
  async end(execution_id: string, waitMs: number, signal?: AbortSignal): Promise<End | undefined> {
    const end = await this.connection.call(
      "wait_terminal",
      { execution_id, timeout_ms: waitMs },
      { waitMs, overloadMs: waitMs, signal },
    );
    return end && { state: end.public_state };
  }

  /** As `end`, but brings the result along if the API key allows that. */
  async endWithResult(id: string, waitMs: number, signal?: AbortSignal): Promise<End | undefined> {
    const begun = performance.now();
    try {
      const call = {
        method: "GET",
        path: `${pathOf(id)}?wait_ms=${waitMs}`,
        repeatable: true,
        waitMs,
        overloadMs: waitMs,
        signal,
      };
      const { state, bytes, erasedHeader } = await this.connection.send(call, read);
      if (state) return { state, stored: { bytes, erasedHeader } };
      // A result without a state, or an early 204, is an end whose header a proxy has removed. The same request again
      // would spin.
      if (!bytes && waitMs > 0 && performance.now() - begun >= waitMs / 2) return undefined;
    } catch (error) {
      // An API key without the scope `payloads` may not use this route, but may still wait for the end.
      if (!isRefused(error, "scope_missing")) throw error;
    }
    return this.end(id, waitMs, signal);
  }

  /** Throws `ResultErased` if an erasure has removed the result. Without the server's header, it reads the tag. */
  async checkNotErased(execution_id: string, header: string | undefined): Promise<void> {
    let isErased = header === "true";
    if (!header) {
      try {
        isErased = "leasehold.erased" in (await this.connection.call("describe_execution", { execution_id })).tags;
      } catch (error) {
        // A read token may not read tags, and retention may have removed the execution since its end.
        if (!isRefused(error, "scope_missing") && !isRefused(error, "execution_not_found")) throw error;
      }
    }
    if (isErased) throw new ResultErased(execution_id);
  }

  /** Reads the result of an execution that has completed. Returns none for an empty one. */
  async stored(execution_id: string): Promise<Uint8Array | undefined> {
    const call = { method: "GET", path: pathOf(execution_id), repeatable: true };
    try {
      return await this.connection.send(call, (reply) => reply.bytes());
    } catch (error) {
      if (!isRefused(error, "result_not_found")) throw error;
      // The same code answers for an execution that was removed meanwhile, for which this call throws.
      return void (await this.connection.call("read_execution_info", { execution_id }));
    }
  }
}
