//! Frames and summaries.

use crate::cli::Server;
use leasehold::contract::Frame;
use leasehold::steps::OnError;
use leasehold::{Frames, HandlerError, Steps};
use serde_json::json;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

#[tokio::test(flavor = "multi_thread")]
async fn a_pipe_gets_the_payloads_unchanged_and_the_exit_code_tells_the_end() {
    let server = Server::start().await;
    let handler = |frames: Frames| async move {
        frames.send_all(vec!["one ".into(), Frame::summary(&json!({"words": 2})), "two\r\n".into()]).await?;
        Err::<(), _>(HandlerError::permanent("out of words"))
    };
    let _worker = server.node.worker("talker").on("talk", handler).start().await.unwrap();
    let id = server.submit(&["talk"]).await;
    let ended = server.run(&["tail", &id]).await;
    ended.says(1, "failed: out of words");
    assert_eq!(ended.data, "one two\r\n");
    let frames = server.run(&["tail", &id, "--json"]).await.data;
    assert!(frames.contains("one ") && frames.contains(r#"words\":2"#), "{frames}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_last_attempt_can_be_written_alone() {
    let server = Server::start().await;
    let runs = Arc::new(AtomicU32::new(0));
    let handler = move |frames: Frames| {
        let run = runs.fetch_add(1, Ordering::Relaxed);
        async move {
            frames.send(format!("run {run};")).await?;
            if run == 0 { Err(HandlerError::transient("again")) } else { Ok(()) }
        }
    };
    let policy = json!({"retry_policy": {"max_retries": 1, "backoff": {"type": "fixed", "delay_ms": 1}}});
    let id = server.submit(&["talk", "--policy", &policy.to_string()]).await;
    let _worker = server.node.worker("talker").on("talk", handler).start().await.unwrap();
    let last = server.run(&["tail", &id, "--last-attempt"]).await;
    assert_eq!((last.code, last.data.as_str()), (Some(0), "run 1;"), "{last:?}");
    let all = server.run(&["tail", &id]).await;
    all.says(0, "--last-attempt");
    assert_eq!(all.data, "run 0;run 1;");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_text_lacks_a_delayed_try_and_a_pipe_gets_a_note_of_it() {
    let server = Server::start().await;
    let tries = Arc::new(AtomicU32::new(0));
    let handler = move |steps: Steps, frames: Frames| {
        let tries = tries.clone();
        async move {
            let (frames, tries) = (&frames, &tries);
            // These fill an append without their labels.
            let full = || vec![Frame::new("x".repeat(64 << 10)); 2];
            steps.run("fill", |_| async move { frames.send_all(full()).await.map(drop) }).await?;
            let talking = steps.run("talk", |_| async move {
                let count = tries.fetch_add(1, Ordering::Relaxed);
                frames.send(format!("try {count};")).await?;
                if count == 0 { Err(HandlerError::transient("again")) } else { Ok(()) }
            });
            talking.on_error(|_| OnError::Delay(Duration::from_millis(100))).await?;
            Ok::<_, HandlerError>(())
        }
    };
    let _worker = server.node.worker("talker").on("talk", handler).start().await.unwrap();
    let id = server.submit(&["talk"]).await;
    let text = server.run(&["tail", &id, "--text"]).await;
    assert_eq!((text.code, text.data.split_at(128 << 10).1), (Some(0), "try 1;"));
    let all = server.run(&["tail", &id]).await;
    all.says(0, "the earlier output of step \"talk\" is no longer valid");
    assert_eq!(all.data.trim_start_matches('x'), "try 0;try 1;");
}

#[tokio::test(flavor = "multi_thread")]
async fn trimmed_payloads_are_an_error_and_trimmed_patches_are_not() {
    let server = Server::start().await;
    let handler = |frames: Frames| async move {
        let patches = (0..70).map(|done| Frame::summary(&json!({"done": done})));
        frames.send_all(patches.chain(["a", "b", "c"].map(Frame::new)).collect::<Vec<_>>()).await?;
        Ok::<_, HandlerError>(())
    };
    let _worker = server.node.worker("talker").on("talk", handler).start().await.unwrap();
    for (kept, code, note, data) in [(3, 0, "6 frames were trimmed", "abc"), (1, 1, "is missing 2 durable frames", "c")]
    {
        let policy = json!({"stream_policy": {"retention_maxlen": kept}}).to_string();
        let id = server.submit(&["talk", "--policy", &policy]).await;
        server.run(&["tail", &id, "--json"]).await.says(0, "");
        let ended = server.run(&["tail", &id]).await;
        ended.says(code, note);
        assert_eq!(ended.data, data);
    }
}
