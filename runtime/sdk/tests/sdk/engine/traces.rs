//! The tree of spans that one order produces.

use crate::engine::durable::{ACT, List, PUSH, push};
use crate::engine::rig::Rig;
use crate::engine::steps::{Ended, ok};
use leasehold_sdk::{Child, DurableActor, Json, Steps, TraceBridge, TraceContext, set_trace_bridge};
use std::cell::RefCell;
use std::collections::{BTreeSet, HashMap};
use std::time::Duration;
use tracing::field::Field;
use tracing::span::{Attributes, Id};
use tracing::{Instrument, Span, Subscriber};
use tracing_subscriber::layer::{Context, Layer, SubscriberExt};

#[derive(Default)]
struct Recording {
    spans: Vec<Recorded>,
    /// The subscriber reuses the ids of closed spans.
    index_by_id: HashMap<Id, usize>,
}

struct Recorded {
    name: String,
    parent: Option<usize>,
    link: Option<usize>,
}

impl Recording {
    fn index(&self, span: &Span) -> Option<usize> {
        self.index_by_id.get(&span.id()?).copied()
    }

    /// Shows a parent as `>`, and a link from a new trace as `~`.
    fn path(&self, index: usize) -> String {
        let Recorded { name, parent, link } = &self.spans[index];
        match (parent, link) {
            (Some(parent), _) => format!("{} > {name}", self.path(*parent)),
            (None, Some(link)) => format!("{} ~ {name}", self.path(*link)),
            (None, None) => name.clone(),
        }
    }
}

thread_local! {
    /// The bridge is global, but it finds no span on the threads of other tests.
    static RECORDING: RefCell<Recording> = RefCell::default();
}

struct Recorder;

impl Recorder {
    fn connect(span: &Span, to: &TraceContext, field: fn(&mut Recorded) -> &mut Option<usize>) {
        RECORDING.with_borrow_mut(|recording| {
            if let Some(index) = recording.index(span) {
                assert_eq!(to.tracestate(), Some("a=1"));
                *field(&mut recording.spans[index]) = Some(to.span_id().parse::<usize>().unwrap() - 1);
            }
        });
    }
}

impl<S: Subscriber> Layer<S> for Recorder {
    fn on_new_span(&self, span: &Attributes<'_>, id: &Id, context: Context<'_, S>) {
        let current = context.current_span().id().cloned().filter(|_| span.is_contextual());
        span.record(&mut |field: &Field, value: &dyn std::fmt::Debug| {
            if field.name() == "otel.name" {
                RECORDING.with_borrow_mut(|recording| {
                    let parent = current.as_ref().map(|id| recording.index_by_id[id]);
                    recording.index_by_id.insert(id.clone(), recording.spans.len());
                    recording.spans.push(Recorded { name: format!("{value:?}").replace('"', ""), parent, link: None });
                });
            }
        });
    }
}

impl TraceBridge for Recorder {
    fn context_of(&self, span: &Span) -> Option<TraceContext> {
        let index = RECORDING.with_borrow(|recording| recording.index(span))?;
        Some(TraceContext::new(&format!("00-{:032}-{:016}-01", 1, index + 1), Some("a=1")).unwrap())
    }

    fn set_parent(&self, span: &Span, parent: &TraceContext) {
        Self::connect(span, parent, |span| &mut span.parent);
    }

    fn add_link(&self, span: &Span, submit: &TraceContext) {
        Self::connect(span, submit, |span| &mut span.link);
    }
}

async fn order(steps: Steps) -> Ended<()> {
    steps.run("charge", |_| ok(1)).await?;
    // tidy: sleep because it is a step on the test's own clock
    steps.sleep("pause", Duration::from_secs(1)).await?;
    steps.call::<()>("ship", Child::json("ship", &())).await?;
    steps.ask("ask", List::at("a"), PUSH, 1).no_undo().await?;
    steps.tell("tell", List::at("a"), ACT, 1).await?;
    Ok(Json(()))
}

async fn ship(steps: Steps) -> Ended<()> {
    steps.run("pack", |_| ok(1)).await?;
    Ok(Json(()))
}

#[tokio::test]
async fn one_order_is_one_trace_and_detached_work_links_to_it() {
    // With a single subscriber, `tracing` lets the thread of another test turn a call site off.
    let _second = tracing::Dispatch::new(tracing_subscriber::registry());
    let _guard = tracing::subscriber::set_default(tracing_subscriber::registry().with(Recorder));
    assert!(set_trace_bridge(&Recorder));
    let rig = Rig::start().await;
    let worker = rig.worker().on("order", order).on("ship", ship).pure_method(PUSH, push);
    let worker = worker.pure_method(ACT, |me, item| {
        me.tell(List::at("b"), PUSH, item);
        Ok(())
    });
    worker.start().await.unwrap();

    let request = async { rig.client.submit("order", "").await.unwrap().execution_id };
    let id = request.instrument(tracing::info_span!("request", otel.name = "request")).await;
    assert!(rig.outcome(id).await.is_success());
    rig.pass(Duration::from_secs(1)).await;

    let paths: BTreeSet<_> = RECORDING.with_borrow(|all| (0..all.spans.len()).map(|index| all.path(index)).collect());
    let expected = [
        "request",
        "request > run order",
        "request > run order > step charge",
        "request > run order > run ship",
        "request > run order > run ship > step pack",
        "request > run order > run list.push",
        "request > run order ~ run list.act",
        "request > run order ~ run list.push",
    ];
    assert_eq!(paths, expected.map(str::to_owned).into());
}
