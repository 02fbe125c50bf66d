//! Forecasts when a store with limited memory will be full, and suggests a retention period that would fit.
//!
//! The forecast keeps no history. It divides the memory in use by the number of stored executions, and assumes that
//! each retention rule fills up at the rate of the last hour.
//!
//! So a burst of work, or other data on the server, makes it too pessimistic. It does not account for a growing
//! backlog, `retention_ms` or `--keep-failed`.

use super::Scope;
use super::wording::{finding, rough};
use crate::services::retention::get_retention;
use leasehold_backend::Capacity;
use leasehold_contract::{
    EngineResult, EngineStats, Finding, FindingPage, GetRetention, LaneStats, RetentionSettings, Severity,
};
use leasehold_core::ids::LaneId;
use leasehold_core::retention::Keep;
use leasehold_core::search::is_end;

/// The shortest period from which a rate is estimated, and the shortest retention that is suggested.
const SPAN_MIN_MS: u64 = 60_000;

/// The fewest executions from which their average size is estimated.
const STORED_MIN: u64 = 100;

/// Below this, much of the memory in use is the server's own.
const USED_MIN: u64 = 16 << 20;

/// Nothing is reported if the store's memory lasts this long.
const HORIZON_MS: f64 = 90.0 * 86_400_000.0;

/// The share of the store's memory that would be in use with the suggested retention period.
const FILL: f64 = 0.8;

/// About the bytes of the events of a plain execution. They have a rule of their own, and may outlive it.
const EVENT_BYTES: f64 = 370.0;

pub(super) async fn check(scope: Scope<'_>) -> EngineResult<FindingPage> {
    let Scope { engine, stats, .. } = scope;
    let mut page = FindingPage::default();
    let is_known = stats.exact && stats.window_ms >= SPAN_MIN_MS && stored(&stats.total) >= STORED_MIN;
    if scope.namespace.is_some() || !is_known || stats.total.last_hour.created == 0 {
        return Ok(page);
    }
    let servers = engine.env.backend.capacities().await.map_err(engine.store_failed(super::OP))?;
    let share = |server: &Capacity| server.used_bytes as f64 / server.max_bytes as f64;
    if let Some(fullest) = servers.iter().max_by(|one, other| share(one).total_cmp(&share(other)))
        && fullest.used_bytes >= USED_MIN.min(fullest.max_bytes / 4)
    {
        let rules = get_retention(engine, GetRetention::default()).await?;
        page.items.extend(forecast(fullest, servers.len(), stats, &rules).map(|found| found.finding(fullest, stats)));
    }
    Ok(page)
}

fn stored(lane: &LaneStats) -> u64 {
    lane.states.values().sum()
}

/// Returns how many items a rule keeps in the long run, if `rate` of them are created in each millisecond.
fn kept(keep: Keep, rate: f64) -> f64 {
    let by_age = keep.max_age_ms.map_or(f64::INFINITY, |ms| rate * ms as f64);
    keep.max_count.map_or(by_age, |count| by_age.min(count as f64))
}

/// The executions under one rule of retention.
struct Class<'a> {
    lane: Option<&'a LaneId>,
    keep: Keep,
    /// The number of executions that are created per millisecond.
    rate: f64,
    /// The number that are stored now.
    stored: f64,
}

impl Class<'_> {
    /// Returns how many more executions it will hold within `HORIZON_MS`.
    fn growth(&self) -> f64 {
        (kept(self.keep, self.rate) - self.stored).min(self.rate * HORIZON_MS).max(0.0)
    }
}

/// Splits the executions by rule. The default rule comes first, and has those that no lane's rule covers.
fn classes<'a>(stats: &EngineStats, rules: &'a RetentionSettings) -> Vec<Class<'a>> {
    let class = |lane, keep, of: &LaneStats| {
        let rate = of.last_hour.created as f64 / stats.window_ms as f64;
        Class { lane, keep, rate, stored: stored(of) as f64 }
    };
    let mut all = vec![class(None, rules.executions, &stats.total)];
    for rule in &rules.lanes {
        if let Some(lane) = stats.items.iter().find(|lane| lane.lane_id.as_ref() == Some(&rule.lane_id)) {
            let own = class(Some(&rule.lane_id), Keep { max_age_ms: rule.max_age_ms, max_count: rule.max_count }, lane);
            all[0].rate -= own.rate;
            all[0].stored -= own.stored;
            all.push(own);
        }
    }
    all
}

struct Forecast {
    full_in_ms: f64,
    /// The retention period that would fit.
    fitting_ms: f64,
    /// A description of the data that this period applies to.
    subject: &'static str,
    /// The option of `retention set` that selects the fastest-growing rule, unless that is the default rule.
    rule: Option<String>,
}

/// Returns nothing if the server keeps room under the present rules.
fn forecast(server: &Capacity, servers: usize, stats: &EngineStats, rules: &RetentionSettings) -> Option<Forecast> {
    let used = server.used_bytes as f64;
    let max = server.max_bytes as f64;
    let free = (max - used).max(0.0);
    let rate = stats.total.last_hour.created as f64 / stats.window_ms as f64;
    let bytes_each = used / stored(&stats.total) as f64;
    let mut classes = classes(stats, rules);
    classes.retain(|class| class.growth() > 0.0);

    // The executions alone will outgrow the free memory.
    if classes.iter().map(Class::growth).sum::<f64>() * bytes_each > free {
        let open: u64 = stats.total.states.iter().filter(|(state, _)| !is_end(**state)).map(|(_, n)| n).sum();
        let largest = classes.iter().max_by(|one, other| one.growth().total_cmp(&other.growth()))?;
        return Some(Forecast {
            full_in_ms: free / bytes_each / classes.iter().map(|class| class.rate).sum::<f64>(),
            fitting_ms: (FILL * max / bytes_each - open as f64) / rate,
            subject: "finished executions and events",
            rule: largest.lane.map(|lane| format!("--lane={lane}")),
        });
    }

    // The executions fit, but their events may not. The log's present size is unknown, so it is reported only if it
    // would nearly fill the server by itself.
    let bytes_each = EVENT_BYTES / servers as f64;
    let full_in_ms = free / bytes_each / rate;
    (kept(rules.events, rate) * bytes_each > FILL * max && full_in_ms < HORIZON_MS).then(|| Forecast {
        full_in_ms,
        fitting_ms: FILL * full_in_ms,
        subject: "events",
        rule: Some("--events".to_owned()),
    })
}

impl Forecast {
    fn finding(self, server: &Capacity, stats: &EngineStats) -> Finding {
        let fits = self.fitting_ms as u64 >= SPAN_MIN_MS;
        let age = rough(self.fitting_ms as u64);
        let summary =
            format!("At the current rate, the store will be full in about {}.", rough(self.full_in_ms as u64));
        let advice = if fits {
            format!("Keeping {} for {age} would fit.", self.subject)
        } else {
            "Shorter retention would not be enough, so give the store more memory.".to_owned()
        };
        let detail = format!(
            "{} uses {} of {} MiB. In the last {}, {} executions were created. {advice}",
            server.server,
            server.used_bytes >> 20,
            server.max_bytes >> 20,
            rough(stats.window_ms),
            stats.total.last_hour.created,
        );

        let max_age = format!("--max-age={}", age.replace(" min", "m").replace(' ', ""));
        let mut command = vec!["retention", "set", &max_age, "--dry-run"];
        command.extend(self.rule.as_deref());
        let mut found = finding("store_filling", Severity::Warning, summary, detail, &command);
        found.command = found.command.filter(|_| fits);
        found
    }
}
