//! Waits for automatic transitions, using the engine's notifications.

use crate::case::Case;
use leasehold_contract::{EventStream, Events, Notice, Subscribe};
use leasehold_core::ids::ExecutionId;
use leasehold_core::time::TimestampMs;

/// Listens to everything that becomes durable from now on.
pub async fn listen(case: &Case) -> EventStream {
    EventStream::new(case.handle.subscribe_events(Subscribe::default()).await.unwrap()).await.unwrap()
}

/// Waits until something is told of an execution; when it happened.
pub async fn told(listener: &mut EventStream, id: ExecutionId, what: &str) -> TimestampMs {
    loop {
        let event = listener.next().await.expect("the feed goes on").unwrap();
        let words = match event.notice {
            Notice::LeaseExpired(lease) => format!("expired {}", lease.lease_epoch),
            Notice::LeaseRenewed(lease) => format!("renewed {}", lease.lease_epoch),
            Notice::Completed { outcome, cascade: false, .. } => format!("completed {outcome}"),
            _ => continue,
        };
        if event.execution_id == Some(id) && words == what {
            return event.occurred_at.0;
        }
    }
}

/// Waits for what is overdue: the alarm of something due in the past rings a
/// millisecond later, one turn after the other.
pub async fn soon<T>(case: &Case, answer: impl Future<Output = T>) -> T {
    let (answer, ()) = tokio::join!(answer, case.pass(5));
    answer
}
