//! The request context that every page handler receives.

use crate::cache::{Cache, Kept};
use crate::fields::Fields;
use crate::links::{Link, Links};
use crate::switch::Choices;
use jiff::tz::TimeZone;
use leasehold_access::{Caller, Guarded, Scope};
use leasehold_contract::{
    ApprovalPage, ClusterDescription, DescribeCluster, Engine, EngineResult, ListApprovals, ListWorkers, WorkerPage,
};
use leasehold_core::ids::Namespace;
use leasehold_core::time::TimestampMs;
use std::any::{Any, TypeId};
use std::sync::Arc;

/// The cache lifetime for a read that scans all partitions.
pub(crate) const SHARED_MS: u64 = 10_000;

/// Slightly less than the two seconds between polls, so that a single viewer gets new data from each poll.
const POLL_SHARED_MS: u64 = 1900;

/// The time zone in which a page shows times, and the other zone, which is shown in tooltips.
#[derive(Clone, Debug)]
pub(crate) struct Zones {
    pub shown: TimeZone,
    pub other: Option<TimeZone>,
    /// True if the page shows local times, and false for UTC.
    pub is_local: bool,
}

/// The context of one request: the caller, the engine, the parameters and the caches.
pub(crate) struct Cx {
    /// The engine, restricted to the caller's permissions.
    pub engine: Arc<dyn Engine>,
    /// The same engine as its concrete type, for the reads that only `Guarded` has.
    pub guard: Arc<Guarded>,
    pub caller: Caller,
    /// The engine's time at the start of the request.
    pub now: TimestampMs,
    pub links: Links,
    /// The namespace selected in the side bar, or the only one that the caller may see. Lists filter by it.
    pub namespace: Option<Namespace>,
    /// The data for the side bar's namespace selector.
    pub choices: Choices,
    /// The values of the `{name}` segments in the route's path.
    pub path: Fields,
    pub query: Fields,
    /// The body of a `POST`.
    pub form: Fields,
    /// The address of this request, with its query.
    pub here: Link,
    pub headers: axum::http::HeaderMap,
    pub zones: Zones,
    /// The URL of the API, for code snippets.
    pub server: String,
    /// Every `POST` clears this cache.
    pub cache: Arc<Cache>,
    /// The entries of this cache only expire.
    pub lasting_cache: Arc<Cache>,
}

impl Cx {
    /// Returns true if the caller holds a scope, which is a permission such as `read`. Decides what a page shows.
    pub fn has(&self, scope: Scope) -> bool {
        self.caller.has(scope)
    }

    /// Returns true if the caller may make the changes of a scope. Decides which buttons a page has.
    pub fn may(&self, scope: Scope) -> bool {
        !self.caller.is_read_only() && self.has(scope)
    }

    /// Returns true if the caller sees one namespace only, and nothing of the server as a whole.
    pub fn is_confined(&self) -> bool {
        self.caller.namespace().is_some()
    }

    /// Returns the page that [`Link::back_to`] has named, or else `default`.
    pub fn back(&self, default: Link) -> Link {
        let named = self.form.get("back").or_else(|| self.query.get("back"));
        named.and_then(|address| self.links.read(address)).unwrap_or(default)
    }

    /// Caches a value for viewers with the same permissions and namespace. Any `POST` clears it.
    ///
    /// The value's type is part of the cache key, so `key` can be empty if only one read returns that type.
    pub async fn cached<T: Any + Send + Sync>(
        &self,
        key: &str,
        for_ms: u64,
        read: impl Future<Output = EngineResult<T>> + Send,
    ) -> EngineResult<Arc<T>> {
        self.cached_in(&self.cache, key, for_ms, read).await
    }

    /// Like [`Self::cached`], but a `POST` does not clear the value.
    pub async fn cached_across_changes<T: Any + Send + Sync>(
        &self,
        key: &str,
        for_ms: u64,
        read: impl Future<Output = EngineResult<T>> + Send,
    ) -> EngineResult<Arc<T>> {
        self.cached_in(&self.lasting_cache, key, for_ms, read).await
    }

    /// Shares a read between the browsers that poll the same URL. A person who opens the page gets a new read.
    pub async fn shared_between_polls<T: Any + Send + Sync>(
        &self,
        read: impl Future<Output = EngineResult<T>> + Send,
    ) -> EngineResult<Arc<T>> {
        if self.is_poll() {
            self.cached(&self.here.to_string(), POLL_SHARED_MS, read).await
        } else {
            read.await.map(Arc::new)
        }
    }

    async fn cached_in<T: Any + Send + Sync>(
        &self,
        cache: &Cache,
        key: &str,
        for_ms: u64,
        read: impl Future<Output = EngineResult<T>> + Send,
    ) -> EngineResult<Arc<T>> {
        let read = Box::pin(async move { read.await.map(|value| Arc::new(value) as Kept) });
        let key = (self.caller.rights(), self.namespace.clone(), TypeId::of::<T>(), key.to_owned());
        let kept = cache.get(key, self.now, for_ms, read).await?;
        Ok(kept.downcast().expect("the key names the type"))
    }

    /// Returns the first 1,000 live workers, as of the last ten seconds.
    pub async fn workers(&self) -> EngineResult<Arc<WorkerPage>> {
        self.workers_of(self.namespace.as_ref()).await
    }

    /// Like [`Self::workers`], but for the given namespace, or for all. The workers of a lane can be in any namespace.
    pub async fn workers_of(&self, namespace: Option<&Namespace>) -> EngineResult<Arc<WorkerPage>> {
        let args = ListWorkers { namespace: namespace.cloned(), ..ListWorkers::default() };
        let key = namespace.map_or("", Namespace::as_str);
        self.cached(key, SHARED_MS, async { self.engine.list_workers(args).await }).await
    }

    /// Returns the nodes, as of the last two seconds.
    pub async fn cluster(&self) -> EngineResult<Arc<ClusterDescription>> {
        self.cached("", 2000, async { self.engine.describe_cluster(DescribeCluster::default()).await }).await
    }

    /// Returns true if the request is a background refresh by the page's JavaScript.
    pub fn is_poll(&self) -> bool {
        self.headers.contains_key("leasehold-poll")
    }

    /// Returns the 200 most urgent approvals, as of the last ten seconds.
    pub async fn approvals(&self) -> EngineResult<Arc<ApprovalPage>> {
        let args = ListApprovals { namespace: self.namespace.clone(), limit: Some(200), ..ListApprovals::default() };
        self.cached("", SHARED_MS, async { self.engine.list_approvals(args).await }).await
    }
}
