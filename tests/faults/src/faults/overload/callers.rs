//! Callers that arrive at a fixed rate, whatever the node answers. Each tries once, and leaves after a timeout.

use super::api::Api;
use crate::Fallible;
use crate::report::Report;
use crate::rig::time;
use bytes::Bytes;
use leasehold_client::{Request, StatusCode};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

#[derive(Clone, Copy)]
pub struct Call {
    pub sent: Duration,
    pub ended: Duration,
    /// `None` if no response has come.
    pub status: Option<StatusCode>,
}

impl Call {
    pub fn is_served(&self) -> bool {
        self.status.is_some_and(|status| status.is_success())
    }
}

pub struct Callers {
    stop: CancellationToken,
    calls: AbortOnDropHandle<Vec<Call>>,
}

impl Callers {
    pub fn read(api: &Api, path: &str, per_second: f64, timeout: Duration) -> Self {
        Self::start(api, path, None, per_second, timeout)
    }

    pub fn submit(api: &Api, execution: &Value, per_second: f64, timeout: Duration) -> Self {
        Self::start(api, "/v1/executions", Some(execution.to_string().into()), per_second, timeout)
    }

    fn start(api: &Api, path: &str, body: Option<Bytes>, per_second: f64, timeout: Duration) -> Self {
        let client = api.0.clone();
        let path = path.to_owned();
        let call = move || async move {
            let request = body.map_or(Request::get(&path), |body| Request::post(&path).json(body));
            let sent = time::now();
            let status = client.send(request.deadline(timeout)).await.ok().map(|response| response.status);
            Call { sent, ended: time::now(), status }
        };
        let stop = CancellationToken::new();
        let stopped = stop.clone();
        let arrivals = async move {
            let mut calls = JoinSet::new();
            let mut next = time::now();
            while !stopped.is_cancelled() {
                calls.spawn(call.clone()());
                next += Duration::from_secs(1).div_f64(per_second);
                if let Some(rest) = next.checked_sub(time::now()) {
                    time::pause(rest).await;
                }
            }
            calls.join_all().await
        };
        Self { stop, calls: AbortOnDropHandle::new(tokio::spawn(arrivals)) }
    }

    /// Ends the arrivals at once. The future waits for the open calls.
    pub fn stop(self) -> impl Future<Output = Fallible<Vec<Call>>> {
        self.stop.cancel();
        async { Ok(self.calls.await?) }
    }
}

/// Returns the share of these calls that have succeeded, or 0 without any.
pub fn served_share(calls: &[Call], is_counted: impl Fn(&Call) -> bool) -> f64 {
    let counted = || calls.iter().filter(|call| is_counted(call));
    counted().filter(|call| call.is_served()).count() as f64 / counted().count().max(1) as f64
}

/// Adds the count of calls to a report, by their status.
pub fn report(report: &mut Report, metric: &str, calls: &[Call]) {
    let mut statuses = BTreeMap::<&str, u32>::new();
    for call in calls {
        *statuses.entry(call.status.as_ref().map_or("none", StatusCode::as_str)).or_default() += 1;
    }
    report.add(metric, calls.len() as f64, "calls", &[("statuses", json!(statuses))]);
}
