// The phrases of servers up to 0.3.0, which name no cause. No other module searches the text of a refusal.
import type { Wire } from "./types.js";

/** A phrase does not count behind a quote, where a caller's own text may stand. Its group is the field. */
const PHRASES = {
  unknown_field: /^[^"`]*unknown field `([^`]*)`/,
  unknown_partition: /^[^"`]*\b(partition_id|execution_id): partition \d/,
  sequence_used: /^[^"`]*\b(sequence): \d+ was used for another write/,
};

/** Returns the `fault` that a newer server would send, for the causes that this SDK acts on. */
export function olderFault(code: string, message: string): Wire["Fault"] | undefined {
  if (code !== "invalid_input" && code !== "invalid_policy_json") return undefined;
  for (const [cause, phrase] of Object.entries(PHRASES)) {
    const field = phrase.exec(message)?.[1];
    if (field !== undefined) return { cause, field };
  }
  return undefined;
}

/** Returns the code that a server of 0.1.0 has left out. */
export function olderCode(status: number, error: string): string | undefined {
  if (status === 400 || status === 422) return "invalid_input";
  if (status === 401) return "unauthorized";
  return error.startsWith("no route") ? "route_not_found" : /^\w+_not_found$/.exec(error)?.[0];
}

/** Returns the progress message that stands for the cause `codec_failing`. */
export function olderCodecMessage(report: string): string {
  return report && `it waits for its worker's codec: ${report}`;
}
