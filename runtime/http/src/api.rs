//! The state shared by all HTTP handlers.

use crate::bound::Bound;
use crate::error::Refusal;
use crate::options::HttpOptions;
use crate::throttle::Throttle;
use leasehold_access::{Access, Caller};
use leasehold_contract::{Engine, EngineResult, GetRetention, RetentionSettings};
use leasehold_core::error::EngineError;
use leasehold_core::handle::BackendTag;
use leasehold_core::ids::Runs;
use leasehold_wire::openapi::Endpoint;
use std::ops::Deref;
use std::sync::Arc;
use tokio::sync::{Mutex, MutexGuard};

/// The state of the handler of an admitted request; clones are cheap.
#[derive(Clone)]
pub(crate) struct Api {
    /// The engine behind the access guard, which checks each call against the caller's permissions.
    pub engine: Arc<dyn Engine>,
    pub caller: Caller,
    server: Server,
}

/// The state of the router, shared by all requests; clones are cheap.
#[derive(Clone)]
pub(crate) struct Server {
    shared: Arc<Shared>,
    unguarded: Arc<dyn Engine>,
}

/// The settings and state that the HTTP server adds to the engine.
pub(crate) struct Shared {
    pub access: Access,
    /// The memory limit for all request bodies in flight.
    pub bound: Arc<Bound>,
    /// Chooses the partition of a flow whose caller gives no id.
    pub new_flows: Runs,
    /// Chooses the partition of an execution without an id that is not in a flow.
    pub new_executions: Runs,
    pub options: HttpOptions,
    /// The descriptions of all routes.
    pub endpoints: Vec<Endpoint>,
    /// Limits the log lines about failed requests.
    pub failures: Throttle,
    /// Locked while a backup is made or sent.
    pub backups: Arc<Mutex<()>>,
    /// Locked while the keys that sign waitpoint tokens are being changed.
    keys: Mutex<()>,
}

impl Server {
    pub fn new(engine: Arc<dyn Engine>, options: HttpOptions, endpoints: Vec<Endpoint>) -> Self {
        let runs = || match &options.homes {
            Some(homes) => Runs::near(options.partitions, homes.clone()),
            None => Runs::new(options.partitions),
        };
        let mut access = options.access.clone();
        if let Some(token) = &options.token {
            access.token = Some(token.reveal().to_owned());
        }
        let shared = Shared {
            access: Access::new(engine.clone(), access),
            bound: Arc::new(Bound::new(options.in_flight_bytes, &options.limits)),
            new_flows: runs(),
            new_executions: runs(),
            options,
            endpoints,
            failures: Throttle::default(),
            backups: Arc::default(),
            keys: Mutex::new(()),
        };
        Self { shared: Arc::new(shared), unguarded: engine }
    }

    /// Returns the engine without any check, for the server's own reads. A handler's [`Api`] does not lead to it.
    pub fn unguarded(&self) -> &dyn Engine {
        &*self.unguarded
    }

    /// Returns the state of a handler that serves this caller.
    pub fn api(self, caller: Caller) -> Api {
        Api { engine: Arc::new(self.access.guard(caller.clone()).behind_route()), caller, server: self }
    }
}

impl Shared {
    /// Adds the store's current problem, such as a full disk, to an error response that it may have caused.
    pub fn with_cause(&self, refusal: Refusal) -> Refusal {
        refusal.caused_by(|| self.options.store_trouble.as_ref().and_then(|trouble| trouble()))
    }

    /// Locks out other changes of the waitpoint signing keys. Fails with 429 if one is running.
    pub fn keys_alone(&self) -> Result<MutexGuard<'_, ()>, Refusal> {
        let busy = |_| EngineError::ResourceExhausted { pool: "key changes", max: 1, retry_after_ms: Some(1000) };
        Ok(self.keys.try_lock().map_err(busy)?)
    }
}

impl Api {
    /// Returns the retention rules of all lanes, without an access check. They must not appear in a response.
    pub async fn retention_rules(&self) -> EngineResult<RetentionSettings> {
        self.server.unguarded().get_retention(GetRetention::default()).await
    }

    /// Returns the kind of store behind the engine. Every lease handle contains it, and is valid only for that kind.
    pub fn tag(&self) -> BackendTag {
        // The fallback is harmless: with the wrong tag, handles are only rejected.
        BackendTag::parse(self.engine.backend_label()).unwrap_or(BackendTag::Memory)
    }
}

impl Deref for Api {
    type Target = Shared;

    fn deref(&self) -> &Shared {
        &self.server
    }
}

impl Deref for Server {
    type Target = Shared;

    fn deref(&self) -> &Shared {
        &self.shared
    }
}
