//! The driver of the Rust SDK. It uses only the public API.

mod actor;
mod client;
mod handler;
mod lines;
mod worker;

pub use handler::{Deployment, KIND, World, handler};
pub(crate) use lines::present;

use futures::future::{BoxFuture, FutureExt};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use std::collections::HashMap;
use std::io::{Write, stderr, stdin, stdout};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use tokio::runtime::Handle;
use tokio::sync::oneshot;

/// The `ok` or the `error` of a call.
type Answer = Result<Value, Value>;

/// Serves the runner until the input closes.
pub fn serve(runtime: &Handle) -> Result<(), String> {
    tracing_subscriber::fmt().with_writer(stderr).with_ansi(false).init();
    let (questions, workers) = (Arc::new(Questions::default()), Arc::new(worker::Workers::default()));
    for line in stdin().lines() {
        let line = line.map_err(|error| error.to_string())?;
        let mut message: Value = serde_json::from_str(&line).map_err(|error| format!("{error}: {line}"))?;
        if let Some(number) = message["answer"].as_u64() {
            questions.answer(number, message["value"].take());
            continue;
        }
        let (questions, workers) = (questions.clone(), workers.clone());
        runtime.spawn(async move {
            let answer = match message["call"].as_str() {
                Some("start_worker") => workers.start(&message, questions),
                Some("stop_worker") => workers.stop(&message),
                Some("join_worker") => workers.join(&message).await,
                _ => client::call(&message).await,
            };
            say(&match answer {
                Ok(value) => json!({"id": message["id"], "ok": value}),
                Err(error) => json!({"id": message["id"], "error": error}),
            });
        });
    }
    Ok(())
}

fn say(message: &Value) {
    writeln!(stdout(), "{message}").expect("the runner reads");
}

/// Reads a member of a call. An absent one is null.
#[track_caller]
fn member<T: DeserializeOwned>(call: &Value, name: &str) -> T {
    T::deserialize(&call[name]).unwrap_or_else(|error| panic!("{name}: {error}"))
}

/// The questions that the runner has not answered yet.
#[derive(Default)]
struct Questions {
    next: AtomicU64,
    open: Mutex<HashMap<u64, oneshot::Sender<Value>>>,
}

impl Questions {
    fn answer(&self, number: u64, value: Value) {
        let waiter = self.open.lock().unwrap().remove(&number).expect("each question has one answer");
        // The handler may have been dropped.
        _ = waiter.send(value);
    }
}

impl World for Questions {
    fn ask(&self, mut question: Value) -> BoxFuture<'_, Value> {
        let (number, (waiter, answer)) = (self.next.fetch_add(1, Ordering::Relaxed), oneshot::channel());
        self.open.lock().unwrap().insert(number, waiter);
        question["ask"] = number.into();
        say(&question);
        let mut awaited = Awaited(Some(question));
        async move {
            let answer = answer.await.expect("each question has one answer");
            awaited.end();
            answer
        }
        .boxed()
    }
}

/// A question that is reported as abandoned if it is dropped before its answer.
struct Awaited(Option<Value>);

impl Awaited {
    fn end(&mut self) {
        self.0 = None;
    }
}

impl Drop for Awaited {
    fn drop(&mut self) {
        if let Some(question) = &mut self.0 {
            question["abandoned"] = true.into();
            // The runner may have ended.
            _ = writeln!(stdout(), "{question}");
        }
    }
}
