//! Runs the server's reconcilers to their end, for `leasehold doctor --deep`.

use super::{Finding, remedy_of};
use crate::http_client::{ClientError, HttpClient};
use crate::output;
use serde_json::{Value, json};

/// The most flaws of one check that are shown singly.
const SHOWN_MAX: usize = 20;

/// Progress is shown after so many entries.
const NOTE_EVERY: u64 = 200_000;

const CHECKS: [(&str, &str); 4] = [
    ("indexes", "reconcile_execution_index"),
    ("flows", "reconcile_flow_counters"),
    ("budgets", "reconcile_budget_counters"),
    ("quotas", "reconcile_quota_counters"),
];

pub(super) async fn findings(client: &HttpClient, mend: bool) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (check, operation) in CHECKS {
        let mut walk = Walk { check, mend, ..Walk::default() };
        findings.push(match walk.run(client, leasehold_operations::named(operation).path).await {
            Ok(()) => walk.verdict(),
            Err(error) => Finding::failure(check, format!("{}; then: {error}", walk.counts()), remedy_of(&error)),
        });
        findings.extend(walk.shown);
    }
    findings
}

/// The sums of one reconciler's pages.
#[derive(Default)]
struct Walk {
    check: &'static str,
    mend: bool,
    checked: u64,
    wrong: u64,
    mended: u64,
    unreadable: u64,
    skipped: u64,
    shown: Vec<Finding>,
}

impl Walk {
    async fn run(&mut self, client: &HttpClient, path: &str) -> Result<(), ClientError> {
        let mut body = json!({ "dry_run": !self.mend });
        loop {
            let (mut page, before) = (client.post(path, &body).await?.json()?, self.checked);
            self.add(&page);
            if before / NOTE_EVERY < self.checked / NOTE_EVERY {
                output::note(&format!("{}: {} so far", self.check, self.counts()));
            }
            let Some(next) = page.get_mut("next").filter(|next| next.is_string()) else { return Ok(()) };
            body["cursor"] = next.take();
        }
    }

    fn add(&mut self, page: &Value) {
        let count = |name: &str| page[name].as_u64().unwrap_or_default();
        self.checked += count("processed");
        self.wrong += count("wrong");
        self.mended += count("wrong") * u64::from(self.mend);
        self.unreadable += count("errors");
        self.skipped += count("skipped");
        for flaw in page["flaws"].as_array().into_iter().flatten() {
            let (unreadable, mended) = (flaw["kind"] == "unreadable", flaw["mended"] == true);
            self.unreadable += u64::from(unreadable);
            self.wrong += u64::from(!unreadable);
            self.mended += u64::from(mended);
            if self.shown.len() < SHOWN_MAX {
                let [kind, place, id] =
                    ["kind", "place", "execution_id"].map(|name| flaw[name].as_str().unwrap_or_default());
                let detail = output::printable(format!("{kind} in {place} {id}").trim_end());
                self.shown.push(if mended {
                    Finding::ok("mended", detail)
                } else {
                    Finding::warning("flaw", detail, "")
                });
            }
        }
    }

    fn counts(&self) -> String {
        let counts = [
            (self.wrong, "wrong"),
            (self.mended, "mended"),
            (self.unreadable, "unreadable"),
            (self.skipped, "skipped"),
        ];
        let others = counts.into_iter().filter(|(count, _)| *count > 0);
        let texts =
            [(self.checked, "checked")].into_iter().chain(others).map(|(count, word)| format!("{count} {word}"));
        texts.collect::<Vec<_>>().join(", ")
    }

    fn verdict(&self) -> Finding {
        let (check, counts) = (self.check, self.counts());
        if self.wrong > self.mended {
            Finding::failure(check, counts, "make a backup, then run `leasehold doctor --deep --mend`")
        } else if self.unreadable > 0 {
            Finding::failure(check, counts, "look at the server's log; only a backup brings a damaged record back")
        } else if self.skipped > 0 {
            Finding::warning(check, counts, "some changed during the count; run it again")
        } else if self.mended > 0 {
            Finding::warning(check, counts, "find the cause, such as an edit by hand or a partial restore")
        } else {
            Finding::ok(check, counts)
        }
    }
}
