//! The deadlines of a store's calls, and how many run at once.

use super::shelf::Shelf;
use crate::engine::rig::Rig;
use crate::engine::steps::{Ended, ok};
use bytes::Bytes;
use futures::future::try_join_all;
use leasehold_core::time::TimestampMs;
use leasehold_sdk::codec::{BoxError, Codec, Store};
use leasehold_sdk::{Json, PayloadBytes, Steps};
use std::future::{pending, ready};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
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

#[tokio::test(start_paused = true)]
async fn an_unanswered_call_times_out_and_its_retry_gets_longer() {
    let codec = Codec::new().store(Counting::default());
    let upload = codec.encode(vec![1; 640 << 10].into(), b"").await.unwrap_err();
    assert!(upload.to_string().contains("timed out after 70 s"), "{upload}");

    let envelope = format!(r#"{{"$leasehold":{{"codec":"stored","name":"{:064}-{:016}"}}}}"#, 0, 0);
    for seconds in [60, 120, 240, 480, 960, 960] {
        let download = codec.decode(envelope.clone().into()).await.unwrap_err();
        assert!(download.to_string().contains(&format!("timed out after {seconds} s")), "{download}");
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
