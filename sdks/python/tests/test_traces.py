"""The tree of spans that a submit produces."""

import pytest
from opentelemetry import trace
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import SimpleSpanProcessor
from opentelemetry.sdk.trace.export.in_memory_span_exporter import InMemorySpanExporter

from leasehold import Actor, Schedule, Task, Worker


class Stock(Actor, name="stock"):
    def reserve(self) -> None: ...

    def count(self) -> None: ...

    def restock(self) -> None:
        self.remind("count", Stock.count, every=60)
        self.tell(Task("ship"))


def order(_, steps):
    steps.run("charge", lambda _: 1)
    steps.sleep("pause", 1)
    steps.call("ship", "ship")
    steps.ask("reserve", Stock.at("a"), Stock.reserve, undo=None)
    steps.tell("count", Stock.at("a"), Stock.count)


def loop(_, steps):
    if not steps.carried():
        steps.restart(1)
    steps.call("ship", "ship")


@pytest.fixture
def exporter(leasehold, monkeypatch):
    provider = TracerProvider(shutdown_on_exit=False)
    exporter = InMemorySpanExporter()
    provider.add_span_processor(SimpleSpanProcessor(exporter))
    monkeypatch.setattr(trace, "get_tracer", provider.get_tracer)

    worker = Worker()
    worker.actor(Stock)
    worker.on("order")(order)
    worker.on("loop")(loop)
    worker.on("ship")(lambda _, steps: steps.run("pack", lambda _: 1))
    leasehold.start(worker)
    return exporter


def request():
    return trace.get_tracer("test").start_as_current_span("request")


def paths(exporter):
    """Shows a parent as `>`, and a link from a new trace as `~`."""
    spans = {span.context.span_id: span for span in exporter.get_finished_spans()}

    def path(span):
        if span.parent:
            return f"{path(spans[span.parent.span_id])} > {span.name}"
        return f"{path(spans[span.links[0].context.span_id])} ~ {span.name}" if span.links else span.name

    return {path(span) for span in spans.values()} - {"request"}


def test_one_order_is_one_trace(leasehold, exporter):
    with request() as submit:
        id = leasehold.client.submit("order").id
    leasehold.advance(2)

    assert paths(exporter) == {
        "request > run order",
        "request > run order > step charge",
        "request > run order > run ship",
        "request > run order > run ship > step pack",
        "request > run order > run stock.reserve",
        "request > run order ~ run stock.count",
    }
    spans = exporter.get_finished_spans()
    assert [span.name for span in spans if span.context.trace_id != submit.context.trace_id] == ["run stock.count"]
    assert all(span.status.is_ok for span in spans)

    run = next(span for span in spans if span.name == "run order")
    assert (run.kind, run.attributes) == (trace.SpanKind.CONSUMER, {"execution_id": id, "kind": "order", "attempt": 0})
    assert [link.context.span_id for link in run.links] == [submit.context.span_id]


def test_a_trigger_passes_its_trace_on_and_a_restart_leaves_it(leasehold, exporter):
    leasehold.client.put_schedule(Schedule("s", "loop", cron="@yearly"))
    with request():
        leasehold.client.trigger_schedule("s")
    leasehold.advance()

    assert paths(exporter) == {
        "request > run loop",
        "request ~ run loop",
        "request ~ run loop > run ship",
        "request ~ run loop > run ship > step pack",
    }


def test_tells_and_the_work_that_an_actor_starts_only_link(leasehold, exporter):
    with request():
        leasehold.client.actor(Stock, "a").ask(Stock.restock)
        leasehold.client.actor(Stock, "b").tell(Stock.reserve)
    leasehold.advance(130)

    assert paths(exporter) == {
        "request > run stock.restock",
        "request ~ run stock.reserve",
        "request ~ run stock.count",
        "request ~ run ship",
        "request ~ run ship > step pack",
    }
