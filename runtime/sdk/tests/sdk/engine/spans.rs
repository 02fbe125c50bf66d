//! The spans of a client's and a fleet's calls.

use crate::engine::rig::Rig;
use leasehold_backend::Clock;
use leasehold_sdk::Context;
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tracing::field::Field;
use tracing::span::{Attributes, Id};
use tracing_subscriber::layer::{self, Layer, SubscriberExt};

/// Collects the field `op` of all spans.
#[derive(Clone, Default)]
struct Operations(Arc<Mutex<BTreeSet<String>>>);

impl<S: tracing::Subscriber> Layer<S> for Operations {
    fn on_new_span(&self, span: &Attributes<'_>, _: &Id, _: layer::Context<'_, S>) {
        span.record(&mut |field: &Field, value: &dyn std::fmt::Debug| {
            if field.name() == "op" {
                self.0.lock().unwrap().insert(format!("{value:?}").replace('"', ""));
            }
        });
    }
}

#[tokio::test]
async fn submissions_and_the_calls_of_a_fleet_have_the_spans_of_their_operations() {
    let seen = Operations::default();
    // With a single dispatcher, tracing caches a call site as disabled if another test's thread meets it first.
    let _second = tracing::Dispatch::new(tracing_subscriber::registry());
    // With a single subscriber, `tracing` lets the thread of another test turn a call site off.
    let _second = tracing::Dispatch::new(tracing::subscriber::NoSubscriber::new());
    let _guard = tracing::subscriber::set_default(tracing_subscriber::registry().with(seen.clone()));
    let rig = Rig::start().await;
    let clock = rig.clock.clone();
    let slow = move |context: Context| {
        // tidy: sleep because the clock is the test's own
        let pause = clock.sleep(Duration::from_secs(1));
        async move {
            context.progress(Some(1), None).await.unwrap();
            pause.await;
        }
    };
    rig.worker()
        .wait_for_handlers(Duration::ZERO)
        .lease_ttl(Duration::from_secs(1))
        .on("slow", slow)
        .start()
        .await
        .unwrap();
    rig.client.submit_many(vec![rig.client.submit("unknown", "")]).await.remove(0).unwrap();
    let id = rig.client.submit("slow", "").await.unwrap().execution_id;
    assert!(rig.outcome(id).await.is_success());
    let expected = [
        "complete_execution",
        "create_execution",
        "create_executions",
        "declare_tasks",
        "fail_execution",
        "progress",
        "renew_lease",
    ];
    assert_eq!(*seen.0.lock().unwrap(), expected.map(str::to_owned).into());
}
