// The tree of spans that a submit produces.
import { AsyncLocalStorage } from "node:async_hooks";
import * as otel from "@opentelemetry/api";
import { actor, Client, method, type Telemetry } from "leasehold";
import { expect, test } from "vitest";
import { engine, worker } from "./rig.js";

/** Records the path of each span. It shows a parent as `>`, and a link from a new trace as `~`. */
function recorder() {
  const paths: string[] = [];
  const pathOf = ({ spanId }: { spanId: string }) => paths[Number(spanId) - 1]!;
  const storage = new AsyncLocalStorage<otel.Context>();
  const active = () => storage.getStore() ?? otel.ROOT_CONTEXT;

  const tracer: ReturnType<Telemetry["trace"]["getTracer"]> = {
    startActiveSpan(name, { root, links }, work) {
      const parent = root ? undefined : otel.trace.getSpanContext(active());
      const origin = parent ?? links?.[0]?.context;
      const id = String(paths.push(origin ? `${pathOf(origin)} ${parent ? ">" : "~"} ${name}` : name));
      const traceId = parent?.traceId ?? id.padStart(32, "0");
      const span = otel.trace.wrapSpanContext({ traceId, spanId: id.padStart(16, "0"), traceFlags: 1 });
      return storage.run(otel.trace.setSpan(active(), span), work, span);
    },
  };
  const telemetry: Telemetry = {
    context: { active, with: (context: otel.Context, work) => storage.run(context, work) },
    trace: {
      getActiveSpan: () => otel.trace.getSpan(active()),
      setSpanContext: otel.trace.setSpanContext,
      getTracer: () => tracer,
    },
  };
  return { paths, tracer, telemetry };
}

test("one order is one trace, and a tell or a restart only links to it", async () => {
  const { paths, tracer, telemetry } = recorder();
  const Stock = actor("stock", { state: {}, methods: { reserve: method<number>(), count: method<number>() } });
  const w = worker({ telemetry }).actor(Stock, { reserve() {}, count() {} });
  w.on("ship", (_, steps) => steps.run("pack", () => 1));
  w.on("order", async (_, steps) => {
    await steps.run("charge", () => 1);
    await steps.sleep("pause", { seconds: 1 });
    await steps.call("ship", "ship", null);
    await steps.ask("reserve", Stock.at("a")).reserve(1, { undo: null });
    await steps.tell("count", Stock.at("a")).count(1);
  });
  w.on("loop", async (_, steps) => {
    if (!(await steps.carried(0))) await steps.restart(1);
    await steps.run("again", () => 1);
  });
  const e = await engine();
  await e.start(w);

  const client = new Client({ url: e.url, telemetry });
  await tracer.startActiveSpan("request", {}, () => Promise.all([client.submit("order"), client.submit("loop")]));
  await e.advance({ seconds: 2 });

  expect(new Set(paths)).toEqual(
    new Set([
      "request",
      "request > run order",
      "request > run order > step charge",
      "request > run order > run ship",
      "request > run order > run ship > step pack",
      "request > run order > run stock.reserve",
      "request > run order ~ run stock.count",
      "request > run loop",
      "request ~ run loop",
      "request ~ run loop > step again",
    ]),
  );
});
