// Recognises the errors of servers up to 0.3.0 by their text. Those servers send no `fault`, the machine-readable cause
// on which the SDK bases its fallbacks. No other module searches the text of an error for its cause.
import type { Wire } from "./types.js";

/**
 * The pattern for each cause, whose group captures the field's name. A phrase does not count after a quotation mark,
 * because it may be part of the caller's own quoted input.
 */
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

/** Returns the progress message by which an older server recognises the cause `codec_failing`. */
export function olderCodecMessage(report: string): string {
  return report && `it waits for its worker's codec: ${report}`;
}
