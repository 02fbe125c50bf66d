// Creates OpenTelemetry spans for runs and steps, and carries the trace from a submit to its worker. The application
// passes in `@opentelemetry/api`, so that the SDK does not depend on it. The types here describe the parts in use.
import type { Wire } from "../api/types.js";
import { messageOf } from "./errors.js";

interface TraceState {
  serialize(): string;
}

interface SpanContext {
  traceId: string;
  spanId: string;
  traceFlags: number;
  isRemote?: boolean;
  traceState?: TraceState;
}

interface Span {
  spanContext(): SpanContext;
  setStatus(status: { code: number; message?: string }): unknown;
  end(): void;
}

interface SpanOptions {
  root?: boolean;
  kind?: number;
  attributes?: Record<string, string | number>;
  links?: { context: SpanContext }[];
}

/** Pass the module `@opentelemetry/api`. The SDK uses its `trace`, `context`, `propagation` and `createTraceState`. */
export interface Telemetry {
  context?: { active(): unknown; with?(context: unknown, work: () => unknown): unknown };
  propagation?: { inject(context: unknown, carrier: Record<string, string>): void };
  createTraceState?(text: string): TraceState;
  trace: {
    getActiveSpan(): Span | undefined;
    setSpanContext?(context: unknown, span: SpanContext): unknown;
    getTracer(name: string): {
      startActiveSpan(name: string, options: SpanOptions, work: (span: Span) => unknown): unknown;
    };
  };
}

const STATUS_ERROR = 2;
const KIND_CONSUMER = 4;

/** Returns the active span in the W3C Trace Context format, if there is a valid one. */
export function traceContext(telemetry: Telemetry | undefined): Wire["TraceContext"] | undefined {
  const span = telemetry?.trace.getActiveSpan()?.spanContext();
  if (!span || /^0*$/.test(span.traceId)) return undefined;
  // The application's propagator may overwrite these. They are the fallback if it has none for the W3C format.
  const carrier = {
    traceparent: `00-${span.traceId}-${span.spanId}-${span.traceFlags.toString(16).padStart(2, "0")}`,
    tracestate: span.traceState?.serialize() ?? "",
  };
  if (telemetry?.context) telemetry.propagation?.inject(telemetry.context.active(), carrier);
  const { traceparent, tracestate } = carrier;
  return tracestate ? { traceparent, tracestate } : { traceparent };
}

/** Returns a link to the span of the submit, if the task carries one. */
function linksTo(telemetry: Telemetry | undefined, trace?: Wire["TraceContext"] | null): SpanOptions["links"] {
  const [, traceId, spanId, flags] = trace?.traceparent.split("-") ?? [];
  if (!traceId || !spanId || !flags) return [];
  const traceState = trace?.tracestate ? telemetry?.createTraceState?.(trace.tracestate) : undefined;
  return [{ context: { traceId, spanId, traceFlags: parseInt(flags, 16), traceState } }];
}

/** Runs work in a span. The work calls `fail` for a failure that it does not throw. */
export function inSpan<T>(
  telemetry: Telemetry | undefined,
  name: string,
  options: () => SpanOptions,
  work: (fail?: (message: string) => void) => Promise<T>,
): Promise<T> {
  if (!telemetry) return work();
  return telemetry.trace.getTracer("leasehold").startActiveSpan(name, options(), async (span) => {
    const fail = (message: string) => void span.setStatus({ code: STATUS_ERROR, message });
    try {
      return await work(fail);
    } catch (error) {
      fail(messageOf(error));
      throw error;
    } finally {
      span.end();
    }
  }) as Promise<T>;
}

type Traced = Pick<Wire["AssignmentView"], "id" | "execution_kind" | "attempt_index" | "trace_context" | "terms">;

/** Runs work in the span of a run. It links to the submit, and the server decides whether that is also its parent. */
export function inRunSpan<T>(
  telemetry: Telemetry | undefined,
  task: Traced,
  work: (fail?: (message: string) => void) => Promise<T>,
): Promise<T> {
  if (!telemetry) return work();
  const links = linksTo(telemetry, task.trace_context);
  const attributes = { execution_id: task.id, kind: task.execution_kind, attempt: task.attempt_index };
  const run = (root: boolean) =>
    inSpan(telemetry, `run ${task.execution_kind}`, () => ({ root, kind: KIND_CONSUMER, attributes, links }), work);

  const { context, trace } = telemetry;
  const submit = links?.[0]?.context;
  if (!(submit && task.terms?.continues_trace && context?.with && trace.setSpanContext)) return run(true);
  const parent = trace.setSpanContext(context.active(), { ...submit, isRemote: true });
  return context.with(parent, () => run(false)) as Promise<T>;
}
