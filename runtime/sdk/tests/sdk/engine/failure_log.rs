//! A worker logs each failure inside the span of its run, and marks that span as failed.

use crate::engine::rig::{Rig, plain, retries};
use leasehold_sdk::{HandlerError, Step, Steps};
use std::future::ready;
use std::sync::{Arc, Mutex};
use tracing::field::Field;
use tracing::span::{Id, Record};
use tracing::subscriber::NoSubscriber;
use tracing::{Dispatch, Event, Level, Subscriber};
use tracing_subscriber::layer::{Context, Layer, SubscriberExt};
use tracing_subscriber::registry::LookupSpan;

/// Collects the warnings and errors inside a run, and the statuses of spans.
#[derive(Clone, Default)]
struct Seen(Arc<Mutex<Vec<String>>>);

impl<S: Subscriber + for<'a> LookupSpan<'a>> Layer<S> for Seen {
    fn on_event(&self, event: &Event<'_>, context: Context<'_, S>) {
        let level = *event.metadata().level();
        let is_in_run = context.event_scope(event).is_some_and(|mut spans| spans.any(|span| span.name() == "run"));
        event.record(&mut |field: &Field, value: &dyn std::fmt::Debug| {
            if is_in_run && level <= Level::WARN && field.name() == "reason" {
                self.0.lock().unwrap().push(format!("{level} {value:?}").replace('"', ""));
            }
        });
    }

    fn on_record(&self, id: &Id, values: &Record<'_>, context: Context<'_, S>) {
        values.record(&mut |field: &Field, value: &dyn std::fmt::Debug| {
            let span = context.span(id).unwrap().name();
            if field.name() == "otel.status_code" {
                self.0.lock().unwrap().push(format!("{span} is {value:?}").replace('"', ""));
            }
        });
    }
}

async fn panics() {
    panic!("oops");
}

#[tokio::test]
async fn a_retried_failure_is_a_warning_and_the_last_one_an_error() {
    let seen = Seen::default();
    // With a single subscriber, `tracing` lets the thread of another test turn a call site off.
    let _second = Dispatch::new(NoSubscriber::new());
    let _guard = tracing::subscriber::set_default(tracing_subscriber::registry().with(seen.clone()));
    let rig = Rig::start().await;
    let flaky_step = async |steps: Steps| {
        let body =
            |step: Step| ready(if step.retry_count() == 0 { Err(HandlerError::transient("slow")) } else { Ok(()) });
        Ok::<(), HandlerError>(steps.run("call", body).await?)
    };
    let worker = rig.worker().on("down", async || Err::<(), _>(HandlerError::transient("down")));
    let worker = worker.on("declined", async || Err::<(), _>(HandlerError::permanent("declined")));
    let worker = worker.on("panics", panics);
    worker.on("flaky", flaky_step).on("healthy", async || {}).start().await.unwrap();

    let failed = "run is ERROR";
    for (kind, policy, expected) in [
        ("down", retries(2), &[failed, "WARN down", failed, "WARN down", failed, "ERROR down"][..]),
        ("declined", retries(2), &[failed, "ERROR declined"]),
        ("panics", plain(), &[failed, "ERROR oops"]),
        ("flaky", plain(), &["step is ERROR", "WARN slow"]),
        ("healthy", plain(), &[]),
    ] {
        rig.outcome(rig.submit(kind, &policy).await).await;
        assert_eq!(std::mem::take(&mut *seen.0.lock().unwrap()), expected, "{kind}");
    }
}
