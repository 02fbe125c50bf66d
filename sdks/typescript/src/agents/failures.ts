// Decides which errors of a language model are retried, and restores the class of a stored error. The application can
// then catch the errors of the Vercel AI SDK in the same way before and after a resume.
//
// A step stores only the text of its error, so `judged` appends a line of JSON that describes the error, and `revive`
// reads it. That includes the symbols by which `isInstance` recognises a class.
import { fitted, sizeOf } from "../core/codec.js";
import {
  Delay,
  isRejection,
  LeaseholdError,
  messageOf,
  Permanent,
  StepFailed,
  Transient,
  unlessThrown,
} from "../core/errors.js";
import { isLockout } from "../worker/lease.js";
import type { Input } from "./input.js";

const MESSAGE_BYTES_MAX = 1600;
const RETRY_AFTER_MS_MAX = 86_400_000;

/** Matches the error codes of providers for which a retry is useless. */
const FINAL = /insufficient_quota|context_length|invalid_|authentication|permission|not_found|content_(filter|policy)/;

/** This mark is not restored. The library would replace such an error with a new one, which is no `StepFailed`. */
const REPLACED = "GatewayAuthenticationError";

interface Fields {
  name?: string;
  message?: string;
  statusCode?: number;
  isRetryable?: boolean;
  code?: unknown;
  type?: unknown;
  data?: { error?: Fields };
  cause?: Fields;
  responseHeaders?: Record<string, string>;
}

interface Detail {
  error: Fields;
  /** The keys of the symbols that the library's `isInstance` looks for. */
  marks: string[];
  input?: Input;
}

/**
 * Returns true for a tool's error that must retry, delay or fail the step, instead of going to the model as a result.
 */
export function isOfEngine(error: unknown): boolean {
  if (error instanceof Permanent) return !isRejection(error);
  return error instanceof Transient || error instanceof Delay || isLockout(error);
}

/** Turns what a provider reports inside a stream into the error that the library would throw. */
export function errorOf(reported: unknown, name: string): unknown {
  if (reported instanceof Error) return reported;
  const { message, data = { error: reported }, ...fields } = (typeof reported === "object" ? reported : {}) as Fields;
  const statusCode = fields.statusCode ?? (/^[45]\d\d$/.test(String(fields.code)) ? Number(fields.code) : undefined);
  const isFinal = statusCode ? statusCode < 500 && ![408, 409, 429].includes(statusCode) : FINAL.test(codesOf(fields));
  const error = new Error(message ?? (typeof reported === "string" ? reported : JSON.stringify(reported)));
  const marks = { [Symbol.for("vercel.ai.error")]: true, [Symbol.for(`vercel.ai.error.${name}`)]: true };
  return Object.assign(error, fields, marks, { name, data, statusCode, isRetryable: fields.isRetryable ?? !isFinal });
}

function codesOf({ code, type, data }: Fields): string {
  return [code, type, data?.error?.code, data?.error?.type].map(String).join();
}

function isTransient(error: Fields): boolean {
  if (/insufficient_quota/.test(codesOf(error))) return false;
  // The body has ended in the middle. Node's `fetch` may then say only "terminated", without a code.
  const isCut = error.cause?.name === "AI_JSONParseError" || error.cause?.message === "terminated";
  if (error.statusCode === 200 && isCut) return true;
  return error.isRetryable ?? [error.code, error.cause?.code].some((code) => /^(E[A-Z]+$|UND_ERR_)/.test(String(code)));
}

function retryAfterMs({ responseHeaders, cause }: Fields): number {
  const headers = Object.entries(responseHeaders ?? cause?.responseHeaders ?? {});
  const header = (name: string) => headers.find(([key]) => key.toLowerCase() === name)?.[1] ?? "";
  const after = header("retry-after");
  const times = [parseFloat(header("retry-after-ms")), Number(after || NaN) * 1000, Date.parse(after) - Date.now()];
  return Math.min(times.find((ms) => ms >= 0) ?? 0, RETRY_AFTER_MS_MAX);
}

/**
 * Turns a model's error into a `Transient` or a `Permanent`. `leastMs` is the least pause before a retry. `input` is
 * stored too, so that a later run can tell which agent run has failed.
 */
export function judged(cause: unknown, input: Input, leastMs: number): unknown {
  if ([Permanent, Transient, Delay, LeaseholdError].some((Class) => cause instanceof Class)) return cause;
  const error = Object(cause) as Fields;
  const { name, statusCode, isRetryable, code, type, data } = error;
  const message = fitted(messageOf(cause), MESSAGE_BYTES_MAX);
  const symbols = Object.getOwnPropertySymbols(error).map((symbol) => Symbol.keyFor(symbol) ?? "");
  const marks = symbols.filter((key) => key.startsWith("vercel.ai.") && !key.endsWith(REPLACED));
  // An error's text may be stored unencrypted, so it gets only codes and the strings that the message shows anyway.
  const readable = (_key: string, value: unknown) =>
    typeof value !== "string" || /^[\w.-]{0,80}$/.test(value) || message.includes(value) ? value : undefined;
  const lineOf = (fields: Fields) => JSON.stringify({ error: fields, marks, input }, readable);
  const brief = { name, statusCode, isRetryable };
  const whole = lineOf(marks.length > 0 && statusCode !== 200 ? { ...brief, code, type, data } : brief);
  // A step's error is cut at 4096 bytes, so the line is shortened if it might not fit.
  const reason = `${message}\n${sizeOf(whole) <= 4096 - MESSAGE_BYTES_MAX - 256 ? whole : lineOf(brief)}`;
  const category = statusCode ? `model_error:${statusCode}` : "model_error";
  if (!isTransient(error)) return new Permanent(reason, { category, cause });
  return new Transient(reason, {
    category,
    cause,
    retryAfter: { milliseconds: Math.max(leastMs, retryAfterMs(error)) },
  });
}

/** Matches the line that `judged` appends. */
const DETAIL = /\n\{"error":.*"marks":\[.*\}$/;

/** Reads the description that `judged` has appended to the text of an error. Returns none for any other text. */
export function detailOf(reason: string): Detail | undefined {
  return unlessThrown(() => JSON.parse(DETAIL.exec(reason)?.[0] ?? "") as Detail);
}

/** Makes an error of `judged`, or its `StepFailed`, match the provider's class too. */
export async function revive(error: unknown): Promise<void> {
  const detail = error instanceof Error && detailOf(error.message);
  if (!detail) return;
  const { name = "Error", data } = detail.error;
  Object.assign(error, detail.error, data && { responseBody: JSON.stringify(data) });
  error.message = error.message.replace(DETAIL, "");
  if (error instanceof StepFailed) Object.assign(error, { reason: error.reason.replace(DETAIL, "") });
  for (const key of detail.marks) Object.assign(error, { [Symbol.for(key)]: true });
  // Where this package cannot see the library, `isInstance` still matches.
  const library: object = await import("ai").catch(() => ({}));
  const Class: unknown = Reflect.get({ TypeError, RangeError, SyntaxError, ...library }, name.replace(/^AI_/, ""));
  if (typeof Class !== "function" || !(Class.prototype instanceof Error)) return;
  // These symbols keep `instanceof` true for the classes of this package.
  for (const Own of [StepFailed, Permanent, Transient].filter((Own) => error instanceof Own)) {
    for (const symbol of Object.getOwnPropertySymbols(Own.prototype))
      Object.defineProperty(error, symbol, { value: true });
  }
  Object.setPrototypeOf(error, Class.prototype);
}
