//! Collects the warnings that a test's own thread logs.

use std::sync::{Arc, Mutex};
use tracing::field::Field;
use tracing::subscriber::{DefaultGuard, NoSubscriber};
use tracing::{Dispatch, Event, Level};
use tracing_subscriber::layer::{Context, Layer, SubscriberExt};

#[derive(Clone, Default)]
struct Lines(Arc<Mutex<Vec<String>>>);

impl<S: tracing::Subscriber> Layer<S> for Lines {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        if *event.metadata().level() <= Level::WARN {
            let mut fields = Vec::new();
            event.record(&mut |field: &Field, value: &dyn std::fmt::Debug| fields.push(format!("{field}={value:?}")));
            self.0.lock().unwrap().push(fields.join(" "));
        }
    }
}

pub struct Log {
    lines: Lines,
    /// With a single subscriber, `tracing` lets the thread of another test turn a call site off.
    _guards: (Dispatch, DefaultGuard),
}

impl Log {
    pub fn start() -> Self {
        let (lines, second) = (Lines::default(), Dispatch::new(NoSubscriber::new()));
        let guard = tracing::subscriber::set_default(tracing_subscriber::registry().with(lines.clone()));
        Self { lines, _guards: (second, guard) }
    }

    /// Asserts the number of lines that hold all these texts.
    #[track_caller]
    pub fn has(&self, count: usize, texts: &[&str]) {
        let lines = self.lines.0.lock().unwrap().clone();
        let found = lines.iter().filter(|line| texts.iter().all(|text| line.contains(text)));
        assert_eq!(found.count(), count, "{texts:?} in {lines:#?}");
    }
}
