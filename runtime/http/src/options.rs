//! Defines the options of the HTTP router.

use crate::cors::Cors;
use crate::guard::Hosts;
use crate::secret::Secret;
use axum::Router;
use futures::future::BoxFuture;
use leasehold_access::{Access, AccessOptions};
use leasehold_backend::Entropy;
use leasehold_core::error::EngineError;
use leasehold_core::ids::{ExecutionId, Homes, LaneId, LeaseId};
use leasehold_core::partition::PartitionConfig;
use serde::Deserialize;
use serde_json::{Map, Value};
use std::fmt;
use std::fs::File;
use std::sync::Arc;
use std::time::Duration;

/// Checks the node's health, and returns the reason if it is unhealthy.
pub type HealthCheck = Arc<dyn Fn() -> BoxFuture<'static, Result<(), String>> + Send + Sync>;

/// The size limits of request bodies, in bytes.
///
/// Base64 adds a third to the size. So the defaults for a create and a completion are 1.5 MiB, which leaves room for a
/// payload or result at the engine's own limit of 1 MiB.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BodyLimits {
    /// The limit for a create.
    pub create: usize,
    /// The limit for a bulk create, and for a failure, whose text the engine truncates.
    pub bulk: usize,
    /// The limit for a completion.
    pub complete: usize,
    /// The limit for a signal.
    pub signal: usize,
    /// The limit for a whole flow.
    pub flow: usize,
    /// The limit for any other request.
    pub other: usize,
}

impl BodyLimits {
    /// Returns the body limit of a generated route, whose row in the table of operations asks for a limit of `bytes`.
    ///
    /// The result is at least `other`, and otherwise at most the larger of `bulk` and 1 MiB.
    pub(crate) fn of_row(&self, bytes: usize) -> usize {
        bytes.min(self.bulk.max(1 << 20)).max(self.other)
    }
}

impl Default for BodyLimits {
    fn default() -> Self {
        Self { create: 3 << 19, bulk: 32 << 20, complete: 3 << 19, signal: 256 << 10, flow: 32 << 20, other: 64 << 10 }
    }
}

/// The settings and dependencies of a router, other than its engine.
#[derive(Clone)]
pub struct HttpOptions {
    /// The root key. With it every caller must present a key; `None` turns authentication off.
    pub token: Option<Secret>,
    /// The other origins whose pages may call the API.
    pub cors: Cors,
    /// The size limits of request bodies, in bytes.
    pub limits: BodyLimits,
    /// The partitions of the engine's store. The server needs them to generate an id for a submit that has none.
    pub partitions: PartitionConfig,
    /// The source of randomness for new identifiers.
    pub entropy: Arc<dyn Entropy>,
    /// The time for which a replaced key still verifies waitpoint tokens, unless the rotation request sets one.
    pub hmac_grace_ms: u64,
    /// The check of the node that `/healthz` runs before it pings the store.
    pub health: HealthCheck,
    /// Names accepted in `Host` when no token is set. Without names, `Host` is
    /// checked only where [`serve`](crate::serve()) listens on loopback.
    pub hosts: Hosts,
    /// The longest pause within a request's body.
    pub body_timeout: Duration,
    /// The most bytes of all request bodies in flight; at least twice the largest of [`BodyLimits`].
    pub in_flight_bytes: usize,
    /// Supplies `POST /v1/admin/backup`.
    pub backup: Option<BackupSource>,
    /// Supplies further fields of `/healthz`.
    pub health_details: Option<HealthDetails>,
    /// Supplies the `cause` of refusals that come from the store.
    pub store_trouble: Option<StoreTrouble>,
    /// Supplies `/metrics`. Without it the router leaves that path to the application.
    pub metrics: Option<Arc<dyn Metrics>>,
    /// Supplies `/readyz`, and adds `/livez`. Without it the router leaves both paths to the application.
    pub readiness: Option<HealthCheck>,
    /// The partitions in which new ids are placed. Without it they are spread over all.
    pub homes: Option<Arc<Homes>>,
    /// Supplies `POST /v1/test/advance`. Without it the router has no such route.
    pub test_clock: Option<TestClock>,
    /// The source of API keys, their clock, and the rules for callers. If [`Self::token`] is set, it replaces the token
    /// in these options.
    pub access: AccessOptions,
    /// Supplies the dashboard.
    pub pages: Option<Pages>,
}

impl HttpOptions {
    /// Returns options without a token or CORS, with the default limits, and with a health check that always passes.
    pub fn new(partitions: PartitionConfig, entropy: Arc<dyn Entropy>) -> Self {
        Self {
            token: None,
            cors: Cors::Off,
            limits: BodyLimits::default(),
            partitions,
            entropy,
            hmac_grace_ms: leasehold_contract::DEFAULT_HMAC_GRACE_MS,
            health: Arc::new(|| Box::pin(std::future::ready(Ok(())))),
            hosts: Hosts::default(),
            body_timeout: Duration::from_secs(30),
            in_flight_bytes: 128 << 20,
            backup: None,
            health_details: None,
            store_trouble: None,
            metrics: None,
            readiness: None,
            homes: None,
            test_clock: None,
            access: AccessOptions::default(),
            pages: None,
        }
    }
}

impl fmt::Debug for HttpOptions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("HttpOptions")
            .field("token", &self.token)
            .field("cors", &self.cors)
            .field("limits", &self.limits)
            .field("partitions", &self.partitions)
            .finish_non_exhaustive()
    }
}

/// Makes a consistent copy of the store, in a file that disappears when it is closed.
pub type BackupSource = Arc<dyn Fn() -> BoxFuture<'static, Result<File, EngineError>> + Send + Sync>;

/// Returns fields that a healthy node adds to `/healthz`.
pub type HealthDetails = Arc<dyn Fn() -> BoxFuture<'static, Map<String, Value>> + Send + Sync>;

/// Returns the cause that currently keeps the store from working.
pub type StoreTrouble = Arc<dyn Fn() -> Option<String> + Send + Sync>;

/// The JSON body of `POST /v1/test/advance`, which skips time on the server of `leasehold dev --test`.
///
/// All fields are optional. Without `by_ms`, `to_ms` or `until`, the request only waits until the server has *settled*,
/// which means that nothing more can happen without time passing.
///
/// | `outcome` in the response | meaning |
/// |---|---|
/// | `reached` | The server has reached the requested time and settled |
/// | `ended` | The execution has finished |
/// | `stuck` | The execution has not finished, and no timer is left |
/// | `busy` | `wait_ms` has passed, so retry. If the response's `to_ms` is not null, send that instead of `by_ms` |
/// | `limit` | `max_jumps` timers have passed |
///
/// The response also contains `now_ms`, a readable `message`, the `leases` that workers hold, and the lanes with
/// `ready` work. When the clock jumps, pending poll and wait requests return as if they had timed out.
///
/// Use `--now-ms` to set the clock when you start the server. If you restart the server on the same `--db` file, pass
/// the last `now_ms` that it reported, so that the clock does not go backwards.
#[derive(Clone, Debug, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct AdvanceRequest {
    /// Skips ahead by this duration.
    pub by_ms: Option<u64>,
    /// Skips up to this Unix time.
    pub to_ms: Option<i64>,
    /// Skips until this execution has finished, and its undos have run or are stuck. If you also give a time, the
    /// request stops at whichever comes first.
    pub until: Option<ExecutionId>,
    /// The maximum number of timers to pass. The default is 1,000, or no limit with `by_ms` or `to_ms`.
    pub max_jumps: Option<u32>,
    /// The lanes that have a worker. Time is not skipped while work is ready in these lanes. The default is all lanes.
    pub lanes: Option<Vec<LaneId>>,
    /// The real time that the request may take: 10,000 by default, and at most 25,000.
    pub wait_ms: u64,
    /// Leases to renew as time passes. The clock does not jump while a worker holds a lease, unless you list that lease
    /// here or in `lapse`.
    pub keep: Vec<LeaseId>,
    /// Leases that expire as time passes.
    pub lapse: Vec<LeaseId>,
}

impl Default for AdvanceRequest {
    fn default() -> Self {
        let (by_ms, to_ms, until, max_jumps, lanes, keep, lapse) = Default::default();
        Self { by_ms, to_ms, until, max_jumps, lanes, wait_ms: 10_000, keep, lapse }
    }
}

/// Skips time, and returns the answer of `POST /v1/test/advance`.
pub type TestClock = Arc<dyn Fn(AdvanceRequest) -> BoxFuture<'static, Result<Value, EngineError>> + Send + Sync>;

/// Supplies `/metrics`, and counts the requests of the router.
pub trait Metrics: Send + Sync {
    /// Returns the metrics in the text format of Prometheus.
    fn scrape(&self) -> BoxFuture<'_, String>;

    /// Counts a request. `route` is its pattern, or `other` if none matches.
    fn observe(&self, route: &str, status: u16, took: Duration);
}

/// Web pages, such as the dashboard, that are served beside the API. They share its [`Access`], but must check their
/// callers themselves.
#[derive(Clone)]
pub struct Pages {
    pub(crate) home: String,
    pub(crate) routes: Arc<dyn Fn(Access) -> Router + Send + Sync>,
}

impl Pages {
    /// Takes the path to which `/` redirects a browser, and a function that builds the pages' routes. Those routes must
    /// not have a fallback.
    pub fn new(home: impl Into<String>, routes: impl Fn(Access) -> Router + Send + Sync + 'static) -> Self {
        Self { home: home.into(), routes: Arc::new(routes) }
    }

    /// Returns the path of the first page.
    pub fn home(&self) -> &str {
        &self.home
    }
}

impl fmt::Debug for Pages {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Pages").field("home", &self.home).finish_non_exhaustive()
    }
}
