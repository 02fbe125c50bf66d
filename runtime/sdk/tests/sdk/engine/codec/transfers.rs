//! Slow and unanswered calls of a store, and how many run at once.

use super::shelf::Shelf;
use crate::engine::rig::{Rig, limited};
use crate::engine::steps::{Ended, ok};
use bytes::Bytes;
use futures::future::try_join_all;
use leasehold_core::time::TimestampMs;
use leasehold_sdk::codec::{BoxError, Codec, Store};
use leasehold_sdk::{Json, PayloadBytes, Steps};
use std::collections::HashMap;
use std::future::{pending, ready};
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// Counts the calls in flight. Without a shelf it never responds.
#[derive(Default)]
struct Counting {
    shelf: Option<Shelf>,
    open: AtomicUsize,
    peak: Arc<AtomicUsize>,
}

impl Counting {
    async fn call(&self) -> &Shelf {
        self.peak.fetch_max(self.open.fetch_add(1, Relaxed) + 1, Relaxed);
        tokio::task::yield_now().await;
        self.open.fetch_sub(1, Relaxed);
        let Some(shelf) = &self.shelf else { return pending().await };
        shelf
    }
}

#[async_trait::async_trait]
impl Store for Counting {
    async fn put(&self, name: &str, data: Bytes) -> Result<(), BoxError> {
        self.call().await.put(name, data).await
    }

    async fn get(&self, name: &str) -> Result<Bytes, BoxError> {
        self.call().await.get(name).await
    }

    async fn list(&self) -> Result<Vec<(String, TimestampMs)>, BoxError> {
        self.call().await.list().await
    }

    async fn delete(&self, name: &str) -> Result<(), BoxError> {
        self.call().await.delete(name).await
    }
}

/// Answers the calls for large objects as a script says, which gets the number of the call.
struct Scripted<F> {
    script: F,
    calls: AtomicUsize,
    objects: Mutex<HashMap<String, Bytes>>,
}

enum Response {
    Now,
    After(Duration),
    Error,
    Never,
}

fn scripted(script: impl Fn(usize) -> Response + Send + Sync + 'static) -> Codec {
    Codec::new().store(Scripted { script, calls: AtomicUsize::new(0), objects: Mutex::default() })
}

impl<F: Fn(usize) -> Response + Sync> Scripted<F> {
    #[expect(clippy::disallowed_methods, reason = "the runtime's clock is paused")]
    async fn respond(&self) -> Result<(), BoxError> {
        match (self.script)(self.calls.fetch_add(1, Relaxed)) {
            Response::Now => {}
            // tidy: sleep because the runtime's clock is paused
            Response::After(time) => tokio::time::sleep(time).await,
            Response::Error => return Err("busy".into()),
            Response::Never => pending().await,
        }
        Ok(())
    }
}

#[async_trait::async_trait]
impl<F: Fn(usize) -> Response + Send + Sync + 'static> Store for Scripted<F> {
    async fn put(&self, name: &str, data: Bytes) -> Result<(), BoxError> {
        if data.len() > 1000 {
            self.respond().await?;
        }
        self.objects.lock().unwrap().insert(name.to_owned(), data);
        Ok(())
    }

    async fn get(&self, name: &str) -> Result<Bytes, BoxError> {
        self.respond().await?;
        Ok(self.objects.lock().unwrap()[name].clone())
    }

    async fn list(&self) -> Result<Vec<(String, TimestampMs)>, BoxError> {
        unreachable!()
    }

    async fn delete(&self, _: &str) -> Result<(), BoxError> {
        unreachable!()
    }
}

#[tokio::test(start_paused = true)]
async fn a_slow_transfer_finishes_and_an_unanswered_one_is_repeated() {
    let slow = scripted(|_| Response::After(Duration::from_hours(2)));
    let exclusive =
        scripted(|call| if call % 2 == 0 { Response::After(Duration::from_secs(90)) } else { Response::Error });
    let lossy = scripted(|call| if call % 3 == 2 { Response::Now } else { Response::Never });

    for (codec, seconds_each) in [(slow, 7200), (exclusive, 90), (lossy, 60 + 240)] {
        let data = Bytes::from(vec![1; 40_000]);
        let began = tokio::time::Instant::now();
        let envelope = codec.encode(data.clone(), b"").await.unwrap();
        assert_eq!(codec.decode(envelope).await.unwrap(), data);
        assert_eq!(began.elapsed().as_secs(), 2 * seconds_each);
    }
}

#[tokio::test]
async fn an_unanswered_transfer_does_not_time_out_its_task() {
    async fn handler(steps: Steps) -> Ended<String> {
        let large = steps.run("large", |_| ok("x".repeat(40_000))).await?;
        steps.run("next", |_| ok(1)).await?;
        Ok(Json(large))
    }

    // The download of the payload, the upload of the step's result, and the upload of the result.
    for lost in 1..=3 {
        let rig = Rig::start().await;
        let codec = scripted(move |call| if call == lost { Response::Never } else { Response::Now });
        let client = rig.client.clone().codec(codec.clone());
        let id = client.submit("t", vec![1_u8; 40_000]).policy(&limited(2000)).await.unwrap().execution_id;
        rig.worker().codec(codec).on("t", handler).start().await.unwrap();

        assert!(rig.until(client.wait(id, Duration::from_mins(1))).await.unwrap().is_success(), "{lost}");
        assert_eq!(rig.attempts(id).await.len(), 1, "{lost}");
    }
}

#[tokio::test]
async fn a_cancel_frees_the_slot_of_an_unanswered_download_or_upload() {
    for payload_bytes in [40_000, 1] {
        let rig = Rig::start().await;
        let client = rig.client.clone().codec(Codec::new().store(Shelf::new(&rig)));
        let id = client.submit("t", vec![1_u8; payload_bytes]).await.unwrap().execution_id;
        let grow = |_: PayloadBytes| ready(Bytes::from(vec![1; 40_000]));
        let worker = rig.worker().codec(Codec::new().store(Counting::default())).on("t", grow).start().await.unwrap();
        rig.pass(Duration::from_secs(1)).await;
        assert_eq!(worker.status().running, 1);

        client.cancel(id, "").await.unwrap();
        rig.pass(Duration::from_secs(15)).await;
        assert_eq!(worker.status().running, 0);
    }
}

#[tokio::test]
async fn sixteen_objects_move_at_once_and_keep_their_places() {
    async fn handler(steps: Steps) -> Ended<()> {
        let step = |index: u8| steps.run(format!("{index:02}"), move |_| ok(format!("{index:02}").repeat(20_000)));
        try_join_all((0..40).map(step).map(IntoFuture::into_future).collect::<Vec<_>>()).await?;
        Ok(Json(()))
    }
    let rig = Rig::start().await;
    let store = Counting { shelf: Some(Shelf::new(&rig)), ..Counting::default() };
    let peak = store.peak.clone();
    let codec = Codec::new().store(store);
    let client = rig.client.clone().codec(codec.clone());

    let later = (0..40_u8).map(|byte| client.submit("t", vec![byte; 40_000]).lane("unserved"));
    assert!(client.submit_many(later).await.iter().all(Result::is_ok));
    assert_eq!(peak.swap(0, Relaxed), 16);

    rig.worker().codec(codec).on("t", handler).start().await.unwrap();
    let id = client.submit("t", "").await.unwrap().execution_id;
    rig.outcome(id).await;
    assert_eq!(peak.swap(0, Relaxed), 16);

    let entries = client.steps(id).await.unwrap();
    assert_eq!((entries.len(), peak.load(Relaxed)), (40, 16));
    for entry in entries {
        assert!(entry.bytes().unwrap()[1..].starts_with(entry.name.as_deref().unwrap().as_bytes()));
    }
}
