//! A shop that uses every feature, so that each page of the dashboard has something to show.

mod carts;
mod handlers;
mod work;

use leasehold::testing::TestNode;
use leasehold::testing::skip::{Skip, Stop};
use leasehold::{Client, Schedule, Submission};
use leasehold_backend::{Clock, SystemClock};
use leasehold_contract::{
    Budgets, BulkAction, CreateBudget, CreateQuotaPolicy, DeliverApproval, EngineResult, Quotas, ReportUsageAdmin,
    SearchExecutions, StartBulk, Suspension, WaitpointName,
};
use leasehold_core::ids::{BudgetId, ExecutionId, LaneId, QuotaPolicyId};
use leasehold_core::state::LaneState;
use leasehold_core::time::TimestampMs;
use serde_json::{Value, json};
use std::convert::Infallible;
use std::error::Error;
use std::time::Duration;
use uuid::uuid;
use work::{Period, job};

const REFUNDS: BudgetId = BudgetId::from_uuid(uuid!("5f2c91d4-7b0e-4a63-9c18-3e6d2a84b7f0"));
const TOKENS: BudgetId = BudgetId::from_uuid(uuid!("a41e7c09-2d5b-4f87-8a36-91c0e5d3f624"));
const AGENTS: QuotaPolicyId = QuotaPolicyId::from_uuid(uuid!("c7d03b58-64af-4e12-b9d7-08f1a6c2e593"));

/// The minutes of the past that have work.
const PAST: u64 = 61;

const MINUTE_MS: u64 = 60_000;

/// The most real time that one minute of the past may take.
const PATIENCE: Duration = Duration::from_secs(90);

type Played<T = ()> = Result<T, Box<dyn Error>>;

pub(super) struct Shop<'a> {
    node: &'a TestNode,
    client: Client,
    /// The ids that are worth a look, by name.
    pub featured: Value,
}

impl<'a> Shop<'a> {
    /// Plays the past. Afterwards the node's clock shows the machine's time.
    pub async fn open(node: &'a TestNode) -> Played<Self> {
        let mut shop = Self { node, client: node.client(), featured: json!({}) };
        let present = || SystemClock::default().now();
        let first = TimestampMs(present().0 / MINUTE_MS as i64 * MINUTE_MS as i64).minus(PAST * MINUTE_MS);
        shop.skip_to(first).await?;
        shop.set_up().await?;
        for minute in 0..=PAST {
            let (begin, ago) = (first.plus(minute * MINUTE_MS), PAST - minute);
            shop.skip_to(begin).await?;
            let period = Period { is_live: false, is_mail_down: ago < 8 };
            let seconds = (0..60.min(present().since(begin) / 1000)).map(|second| minute * 60 + second);
            shop.submit(seconds.flat_map(|second| work::routine(&shop.client, second, period)).collect()).await?;
            // The last minutes are busier, so that each cart's page has recent messages.
            for click in 0..if ago < 5 { 15 } else { 2 } {
                carts::click(&shop.client, minute * 60 + click).await?;
            }
            shop.happen(ago).await?;
        }
        shop.skip_to(present()).await?;
        shop.submit(work::routine(&shop.client, PAST * 60, Period { is_live: true, is_mail_down: true })).await?;
        Ok(shop)
    }

    /// Submits work for ever. The mail relay stays down for the first half of each hour.
    pub async fn go_on(&mut self) -> Played<Infallible> {
        let mut second = PAST * 60;
        loop {
            self.node.engine().env().clock.sleep(Duration::from_secs(1)).await;
            second += 1;
            let mut all =
                work::routine(&self.client, second, Period { is_live: true, is_mail_down: second % 3600 < 1800 });
            if second.is_multiple_of(600) {
                all.push(work::refund(&self.client, &format!("B-{second}"), 20_000, None));
            }
            let mut sent = self.submit(all).await;
            sent = sent.and(carts::click(&self.client, second).await);
            if second % 60 == 1 {
                sent = sent.and(work::catalog(&self.client, 24, 6000, false).await.map(drop));
            }
            // A visitor may close a lane, and the shop goes on.
            if let Some(error) = sent.err().filter(|error| !error.is_retryable() && error.code() != "invalid_input") {
                return Err(error.into());
            }
        }
    }

    async fn set_up(&self) -> Played {
        let (engine, client) = (self.node.engine(), &self.client);
        for (id, name, dimension, most) in
            [(REFUNDS, "refunds", "cents", 5_000_000), (TOKENS, "agents", "tokens", 1_000_000)]
        {
            let mut budget = CreateBudget::new(id);
            budget.hard_limits.insert(dimension.to_owned(), most);
            budget.soft_limits.insert(dimension.to_owned(), most / 10 * 8);
            (budget.scope_type, budget.scope_id) = ("team".to_owned(), name.to_owned());
            budget.reset_interval_ms = if id == TOKENS { 2 } else { 24 } * 60 * MINUTE_MS;
            engine.create_budget(budget).await?;
        }
        engine.report_usage_admin(ReportUsageAdmin::new(REFUNDS, [("cents".to_owned(), 3_100_000)].into())).await?;

        let rate = CreateQuotaPolicy {
            window_seconds: Some(60),
            max_requests_per_window: 20,
            ..CreateQuotaPolicy::new(AGENTS)
        };
        engine.create_quota_policy(CreateQuotaPolicy { max_concurrent: 2, ..rate }).await?;

        handlers::start(self.node).await?;
        carts::start(self.node).await?;

        let sync = Schedule::cron("stock-sync", "*/5 * * * *").submit("stock.sync", &json!({"warehouse": "north"}));
        let report = Schedule::cron("nightly-report", "30 2 * * *").time_zone("Europe/Berlin");
        for schedule in [sync, report.submit("report.build", &json!({})).lane("reports")] {
            client.put_schedule(schedule.namespace("shop")).await?;
        }

        let letter = |number: u32| {
            let issue = if number < 40 { "draft" } else { "winter" };
            let letter = job(client, "newsletter.send", "mail", &json!({"issue": issue, "list": number}));
            letter.tag("shop.issue", issue).delay(Duration::from_hours(20))
        };
        Ok(self.submit((0..100).map(letter).collect()).await?)
    }

    /// Plays the one-off events of the minute that lies `ago` minutes in the past.
    async fn happen(&mut self, ago: u64) -> Played {
        let client = self.client.clone();
        let ask = |kind, approver: &str, minutes: u64, subject: &str| {
            job(
                &client,
                kind,
                "default",
                &json!({"subject": subject, "approver": approver, "within_ms": minutes * MINUTE_MS}),
            )
        };

        match ago {
            51 => self.feature("refund", work::refund(&client, "A-20417", 30 * MINUTE_MS, None)).await?,
            44 => drop(ask("account.erase", "legal", 6 * 24 * 60 + 100, "customer 8812").await?),
            37 => {
                let filter =
                    SearchExecutions { tag: Some("shop.issue=draft".to_owned()), ..SearchExecutions::default() };
                let reason = Some("the draft was sent by mistake".to_owned());
                client.bulk(StartBulk { reason, ..StartBulk::new(BulkAction::Cancel, filter.bulk_filter()) }).await?;
            }
            33 => drop(work::catalog(&client, 12, 0, false).await?),
            25 => {
                client.set_lane_state("reports", LaneState::Paused, Some("the warehouse is being migrated")).await?;
                job(&client, "report.build", "reports", &json!({"report": "returns"})).await?;
            }
            22 => self.featured["flow"] = json!(work::catalog(&client, 48, 0, true).await?.flow_id),
            16 => self.feature("failed_refund", work::refund(&client, "A-20502", 0, Some(2))).await?,
            13 => self.approve(serde_json::from_value(self.featured["refund"].clone())?, "support").await?,
            6 => carts::spoil(&client).await?,
            2 => drop(ask("release.deploy", "on-call", 30, "shop 2.15.0").await?),
            _ => {}
        }

        // No worker serves the lane `media`, so these videos build up a backlog.
        if (1..=14).contains(&ago) {
            let video = |number| job(&client, "video.encode", "media", &json!({"clip": (14 - ago) * 75 + number}));
            let mut videos: Vec<_> = (0..75).map(video).collect();
            if ago == 14 {
                self.feature("unserved", videos.remove(0)).await?;
            }
            self.submit(videos).await?;
        }
        Ok(())
    }

    /// Submits an execution, and lists its id in `featured`.
    async fn feature(&mut self, name: &str, submission: Submission) -> Played {
        self.featured[name] = submission.await?.execution_id.plain().into();
        Ok(())
    }

    async fn approve(&self, id: ExecutionId, approver: &str) -> Played {
        let (engine, waitpoint) = (self.node.engine(), WaitpointName::Key(approver.to_owned()));
        let signal_id = engine.env().entropy.uuid().into();
        engine
            .deliver_approval_signal(DeliverApproval::new(
                id,
                LaneId::new("payments"),
                waitpoint,
                signal_id,
                "approved",
                "sam",
            ))
            .await?;
        Ok(())
    }

    async fn submit(&self, submissions: Vec<Submission>) -> EngineResult<()> {
        self.client.submit_many(submissions).await.into_iter().try_for_each(|answer| answer.map(drop))
    }

    async fn skip_to(&self, time: TimestampMs) -> Played {
        let mut skip = Skip::default();
        (skip.to, skip.lanes, skip.wait) = (Some(time), Some(handlers::SERVED.map(LaneId::new).into()), PATIENCE);
        let skipped = self.node.skip(&skip).await?;
        if skipped.stop == Stop::Reached { Ok(()) } else { Err(skipped.message.into()) }
    }
}
