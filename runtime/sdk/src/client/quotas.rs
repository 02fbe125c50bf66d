//! Defines the [`Quota`] builder and `Client::put_quota`, which creates a quota or replaces its limits. The engine has
//! separate operations for those two, so `put_quota` calls both.

use super::Client;
use leasehold_contract::{CreateQuotaPolicy, EngineError, EngineResult, QuotaStatus, UpdateQuotaPolicy};
use leasehold_core::ids::QuotaPolicyId;
use std::time::Duration;

/// The window of a quota without a rate.
const WINDOW_SECONDS: u64 = 60;

/// Limits how many executions start within a sliding window, how many run at once, or both.
///
/// Store it with [`Client::put_quota`], and attach it to a task by its name or its id.
///
/// ```
/// # use leasehold_sdk::{Client, Quota, TaskDef};
/// # use std::time::Duration;
/// const GEOCODE: TaskDef<String> = TaskDef::new("geocode").quota_named("maps");
///
/// # async fn example(client: Client) -> anyhow::Result<()> {
/// client.put_quota(Quota::named("maps").rate(600, Duration::from_secs(60)).max_concurrent(10)).await?;
/// client.submit_task(GEOCODE, &"1 Main Street".into()).await?;
/// # Ok(())
/// # }
/// ```
///
/// The limits apply to each [quota key](crate::Submission::quota_key) separately, and the totals to all keys together.
/// Every limit must be at least 1. To block all work, run `leasehold quota stop`.
///
/// When a quota has capacity again, waiting executions start by priority, and then roughly oldest first. Executions of
/// a low priority also get a turn once they have waited a long time. When a total is reached, the keys take equal turns
/// to start work of the same priority, so one customer's backlog does not block the others.
#[must_use = "a quota does nothing until it is given to `put_quota`"]
#[derive(Clone, Debug)]
pub struct Quota {
    id: QuotaPolicyId,
    name: Option<String>,
    rate: Option<Rate>,
    max_concurrent: Option<u64>,
    total_rate: Option<Rate>,
    total_max_concurrent: Option<u64>,
    jitter: Duration,
}

#[derive(Clone, Copy, Debug)]
struct Rate {
    starts: u64,
    window: Duration,
}

impl Quota {
    /// Defines a quota with a name, from which [its id](QuotaPolicyId::named) is derived.
    pub fn named(name: impl Into<String>) -> Self {
        let name = name.into();
        let unnamed = Self::new(QuotaPolicyId::named(&name));
        Self { name: Some(name), ..unnamed }
    }

    /// Defines a quota that has only an id.
    pub const fn new(id: QuotaPolicyId) -> Self {
        Self {
            id,
            name: None,
            rate: None,
            max_concurrent: None,
            total_rate: None,
            total_max_concurrent: None,
            jitter: Duration::ZERO,
        }
    }

    /// Allows this many starts within any `window`, which is a whole number of seconds, up to 366 days.
    ///
    /// Each start of a handler counts. A step's retry counts only if the workflow parks during the backoff, and retries
    /// inside an HTTP library never count.
    pub const fn rate(mut self, starts: u64, window: Duration) -> Self {
        self.rate = Some(Rate { starts, window });
        self
    }

    /// Allows this many executions to run at once, up to 65,536.
    ///
    /// An execution counts only while it runs. After a cancellation or a timeout, it keeps counting until the handler
    /// has stopped or its lease has expired.
    pub const fn max_concurrent(mut self, executions: u64) -> Self {
        self.max_concurrent = Some(executions);
        self
    }

    /// Acts as [`Self::rate`], for all keys together.
    pub const fn total_rate(mut self, starts: u64, window: Duration) -> Self {
        self.total_rate = Some(Rate { starts, window });
        self
    }

    /// Acts as [`Self::max_concurrent`], for all keys together.
    pub const fn total_max_concurrent(mut self, executions: u64) -> Self {
        self.total_max_concurrent = Some(executions);
        self
    }

    /// Sets the most that the engine's `check_admission` adds at random to the pause that it advises.
    pub const fn jitter(mut self, jitter: Duration) -> Self {
        self.jitter = jitter;
        self
    }

    /// Returns its id.
    pub const fn id(&self) -> QuotaPolicyId {
        self.id
    }

    /// Returns the engine's arguments. A limit of 0 is refused, because the engine would read it as no limit.
    fn into_args(self) -> EngineResult<CreateQuotaPolicy> {
        let starts = |rate: Option<Rate>| rate.map(|rate| rate.starts);
        let limits = [starts(self.rate), self.max_concurrent, starts(self.total_rate), self.total_max_concurrent];
        if limits.contains(&Some(0)) {
            return Err(EngineError::invalid_input(
                "a quota's limit must be at least 1; to block all work, run `leasehold quota stop`",
            ));
        }
        if limits.iter().all(Option::is_none) {
            return Err(EngineError::invalid_input("a quota needs a limit; call `rate` or `max_concurrent` on it"));
        }

        let mut args = CreateQuotaPolicy::new(self.id);
        args.name = self.name;
        args.max_requests_per_window = starts(self.rate).unwrap_or(0);
        args.window_seconds = Some(self.rate.map_or(Ok(WINDOW_SECONDS), Rate::window_seconds)?);
        args.max_concurrent = self.max_concurrent.unwrap_or(0);
        args.total_max_requests_per_window = starts(self.total_rate);
        args.total_window_seconds = self.total_rate.map(Rate::window_seconds).transpose()?;
        args.total_max_concurrent = self.total_max_concurrent;
        args.jitter_ms = u64::try_from(self.jitter.as_millis()).unwrap_or(u64::MAX);
        Ok(args)
    }
}

impl Rate {
    fn window_seconds(self) -> EngineResult<u64> {
        let window = self.window;
        if window.is_zero() || window.subsec_nanos() > 0 {
            let detail =
                format!("the window of a rate must be a whole number of seconds, at least 1, but is {window:?}");
            return Err(EngineError::invalid_input(detail));
        }
        Ok(window.as_secs())
    }
}

impl Client {
    /// Creates a quota, or gives an existing one exactly these limits, so a limit that you leave out is removed. The
    /// overrides of its keys stay. [`Quota`] has an example.
    ///
    /// If you call this at startup, every restart overwrites the limits that an operator has changed. To keep those,
    /// call `create_quota_policy` on [`Self::engine`]. To change only some limits, call its `update_quota_policy`.
    ///
    /// ```
    /// # use leasehold_sdk::{Client, Quota};
    /// # async fn example(client: Client) -> anyhow::Result<()> {
    /// client.put_quota(Quota::named("exports").max_concurrent(2)).await?;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    ///
    /// `invalid_input` for a limit of 0, a quota without any limit, or a window that is not a whole number of seconds.
    pub async fn put_quota(&self, quota: Quota) -> EngineResult<QuotaStatus> {
        let create = quota.into_args()?;
        let mut update = UpdateQuotaPolicy::new(create.quota_policy_id);
        update.window_seconds = create.window_seconds;
        update.max_requests_per_window = Some(create.max_requests_per_window);
        update.max_concurrent = Some(create.max_concurrent);
        update.jitter_ms = Some(create.jitter_ms);
        update.total_window_seconds = create.total_window_seconds;
        update.total_max_requests_per_window = create.total_max_requests_per_window;
        update.total_max_concurrent = create.total_max_concurrent;

        self.engine().create_quota_policy(create).await?;
        let mut status = self.engine().update_quota_policy(update.clone()).await?;

        // A total is removed by setting it to 0. That adds a warning to the status, so it is a separate call, which is
        // made only for a total that exists.
        let Some(total) = &status.total else { return Ok(status) };
        let remove = |given: Option<u64>, stored: u64| (given.is_none() && stored > 0).then_some(0);
        let mut removal = UpdateQuotaPolicy::new(update.quota_policy_id);
        removal.total_max_concurrent = remove(update.total_max_concurrent, total.max_concurrent);
        removal.total_max_requests_per_window =
            remove(update.total_max_requests_per_window, total.max_requests_per_window);
        if removal.total_max_concurrent.or(removal.total_max_requests_per_window).is_some() {
            status.total = self.engine().update_quota_policy(removal).await?.total;
        }
        Ok(status)
    }
}
