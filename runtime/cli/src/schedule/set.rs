//! `leasehold schedule set`: builds a definition from options.

use super::{Named, file};
use crate::connection::Connection;
use crate::error::CliError;
use crate::fields::When;
use crate::server::Server;
use crate::{payload, submit};
use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{ArgGroup, Args};
use leasehold_contract::{CatchUp, Overlap, PutSchedule, ScheduledExecution};
use leasehold_core::ids::{BudgetId, LaneId, QuotaPolicyId};
use leasehold_core::time::Rfc3339;
use std::path::PathBuf;

/// The timing and the work of a schedule.
#[derive(Args, Debug)]
#[command(group = ArgGroup::new("timing").required(true).args(["cron", "every"]))]
pub(super) struct Definition {
    /// The kind of task to run.
    #[arg(required_unless_present = "flow")]
    kind: Option<String>,
    /// A cron expression in quotes, such as '30 2 * * *' or @daily.
    #[arg(long, value_name = "TEXT")]
    cron: Option<String>,
    /// The time zone of the cron expression, such as Europe/Berlin. Defaults to UTC.
    #[arg(long, alias = "timezone", value_name = "ZONE")]
    time_zone: Option<String>,
    /// Run at a fixed interval, such as 5m. Intervals count from --starts-at, or from the Unix epoch by default.
    #[arg(long, value_name = "DURATION", value_parser = ms)]
    every: Option<u64>,
    /// The action to take when a run is due but the previous run has not finished.
    #[arg(long, default_value = "skip", ignore_case = true, value_parser = word(Overlap::ALL, Overlap::as_str))]
    overlap: Overlap,
    /// If no worker has started the previous run when the next one is due, cancel the previous run.
    #[arg(long)]
    replace_unclaimed: bool,
    /// Which missed runs to start when several are overdue, for example after downtime.
    #[arg(long, default_value = "latest", ignore_case = true, value_parser = word(CatchUp::ALL, CatchUp::as_str))]
    catch_up: CatchUp,
    /// Do not start runs that are overdue by more than this duration.
    #[arg(long, value_name = "DURATION", value_parser = ms)]
    catch_up_window: Option<u64>,
    /// Delay each run by up to this duration, so that many schedules do not start at once.
    #[arg(long, value_name = "DURATION", value_parser = ms)]
    jitter: Option<u64>,
    /// Do not schedule runs before this time.
    #[arg(long, value_name = "TIME|DELAY", value_parser = When::future)]
    starts_at: Option<When>,
    /// Do not schedule runs after this time.
    #[arg(long, value_name = "TIME|DELAY", value_parser = When::future)]
    ends_at: Option<When>,
    /// Start the flow defined in this file instead of a single task. Use `-` for stdin.
    #[arg(long, value_name = "FILE")]
    #[arg(conflicts_with_all = ["kind", "payload", "payload_file", "lane", "priority", "tags", "policy", "budget", "quota"])]
    flow: Option<PathBuf>,
    /// The payload for the handler, sent unchanged. Most tasks expect JSON, so write a string as '"Ann"'.
    #[arg(long, conflicts_with = "payload_file", allow_hyphen_values = true)]
    payload: Option<String>,
    /// Read the payload from this file, or from stdin with `-`.
    #[arg(long, value_name = "FILE")]
    payload_file: Option<PathBuf>,
    /// The lane to submit each run to. Defaults to `default`.
    #[arg(long, value_parser = |text: &str| LaneId::try_new(text))]
    lane: Option<LaneId>,
    /// The priority within the lane, from 0 to 9000; higher runs first.
    #[arg(long, allow_hyphen_values = true)]
    priority: Option<i32>,
    /// A tag, such as shop.order=42. The key must be in lower case and contain a dot. May be repeated.
    #[arg(long = "tag", value_name = "KEY=VALUE")]
    tags: Vec<String>,
    /// The policy for retries, timeouts and routing, as JSON.
    #[arg(long, value_name = "JSON")]
    policy: Option<String>,
    /// A budget (spending limit) that each run counts against. May be repeated.
    #[arg(long, value_name = "NAME|ID", value_parser = BudgetId::resolve)]
    budget: Vec<BudgetId>,
    /// A quota policy (rate or concurrency limit) that each run counts against.
    #[arg(long, value_name = "NAME|ID", value_parser = QuotaPolicyId::resolve)]
    quota: Option<QuotaPolicyId>,
    /// Submit a task of this kind to the lane `default` whenever a run fails permanently or expires.
    #[arg(long, value_name = "KIND", conflicts_with = "flow")]
    after_failure: Option<String>,
}

fn ms(text: &str) -> Result<u64, leasehold_input::InputError> {
    leasehold_input::duration(text).map(|time| u64::try_from(time.as_millis()).unwrap_or(u64::MAX))
}

/// Reads one of some words, in any letter case.
fn word<T: Copy + Send + Sync>(all: &'static [T], spell: fn(T) -> &'static str) -> impl TypedValueParser<Value = T> {
    let find = move |given: String| all.iter().copied().find(|one| spell(*one).eq_ignore_ascii_case(&given));
    PossibleValuesParser::new(all.iter().copied().map(spell)).try_map(move |given| find(given).ok_or("unknown value"))
}

impl Definition {
    pub(super) async fn request(&self, named: &Named, server: &Server) -> Result<PutSchedule, CliError> {
        let mut args = PutSchedule::new(named.name.as_str());
        args.namespace.clone_from(&named.scope.namespace);
        (args.cron, args.time_zone, args.every_ms) = (self.cron.clone(), self.time_zone.clone(), self.every);
        (args.overlap, args.replace_unclaimed, args.catch_up) = (self.overlap, self.replace_unclaimed, self.catch_up);
        (args.catch_up_window_ms, args.jitter_ms) = (self.catch_up_window, self.jitter.unwrap_or(0));
        args.flow = self.flow.as_deref().map(|path| file::read(path, "`flow_kind` and `members`")).transpose()?;
        args.execution = self.kind.as_deref().map(|kind| self.execution(kind, &named.scope.connection)).transpose()?;
        if self.starts_at.is_some() || self.ends_at.is_some() {
            let now = server.now().await?;
            [args.starts_at, args.ends_at] =
                [self.starts_at, self.ends_at].map(|when| when.map(|when| Rfc3339(when.at(now))));
        }
        Ok(args)
    }

    fn execution(&self, kind: &str, connection: &Connection) -> Result<ScheduledExecution, CliError> {
        let mut execution = ScheduledExecution::new(kind);
        let bytes = payload::read(self.payload.as_deref(), self.payload_file.as_deref(), connection)?;
        // Send a payload that is valid JSON as JSON, so that `schedule show` can print it. Send any other as base64.
        execution.payload = leasehold_input::text(&bytes).ok().and_then(|text| serde_json::from_str(&text).ok());
        if execution.payload.is_none() && !bytes.is_empty() {
            if !connection.json {
                payload::warn_if_malformed(&bytes);
                payload::warn_if_unquoted(self.payload.as_deref());
            }
            execution.input_payload = Some(payload::base64(&bytes));
        }
        (execution.lane_id, execution.priority) = (self.lane.clone(), self.priority.unwrap_or(0));
        execution.tags = submit::tags(&self.tags)?;
        let mut policy = submit::policy(self.policy.as_deref(), &self.budget, self.quota)?;
        if let Some(kind) = &self.after_failure {
            policy["after_failure"] = kind.as_str().into();
        }
        execution.policy = submit::policy_text(&policy)?;
        Ok(execution)
    }
}
