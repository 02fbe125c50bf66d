// Traces through `@opentelemetry/api`, which the application passes in.
import type { Wire } from "../api/types.js";
import { messageOf } from "./errors.js";

interface SpanContext {
  traceId: string;
  spanId: string;
  traceFlags: number;
}

interface Span {
  spanContext(): SpanContext;
  setStatus(status: { code: number; message?: string }): unknown;
  end(): void;
}

interface SpanOptions {
  root?: boolean;
  attributes?: Record<string, string | number>;
  links?: { context: SpanContext }[];
}

/** The part of `@opentelemetry/api` that is used. Pass the module itself. */
export interface Telemetry {
  trace: {
    getActiveSpan(): Span | undefined;
    getTracer(name: string): {
      startActiveSpan(name: string, options: SpanOptions, work: (span: Span) => unknown): unknown;
    };
  };
}

const STATUS_ERROR = 2;

/** Names the active span, if there is one. */
export function traceContext(telemetry: Telemetry | undefined): Wire["TraceContext"] | undefined {
  const span = telemetry?.trace.getActiveSpan()?.spanContext();
  if (!span || /^0*$/.test(span.traceId)) return undefined;
  return { traceparent: `00-${span.traceId}-${span.spanId}-${span.traceFlags.toString(16).padStart(2, "0")}` };
}

export function linksTo(trace: Wire["TraceContext"] | null | undefined): SpanOptions["links"] {
  const [, traceId, spanId, flags] = trace?.traceparent.split("-") ?? [];
  return traceId && spanId && flags ? [{ context: { traceId, spanId, traceFlags: parseInt(flags, 16) } }] : [];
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
