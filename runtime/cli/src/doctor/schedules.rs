//! Checks the schedules for `leasehold doctor`.
//!
//! If the clock moves back to before a schedule's last run (`ahead_at`), the schedule waits for the clock to catch up.
//! This check warns of such schedules. If there are none, it shows the server's own warnings about schedules.

use super::{Finding, in_time, of_failed_read};
use crate::output;
use crate::server::Server;
use leasehold_contract::{Controls, ListSchedules, ScheduleState, ScheduleView};

const CHECK: &str = "schedules";

/// The most pages that are read. A jump of the clock affects many schedules, so some of them will be on these pages.
const PAGES_MAX: usize = 10;

/// Returns nothing if there is no schedule, or the API key may not list them.
pub(super) async fn finding(server: &Server) -> Option<Finding> {
    let (mut schedules, mut args) = (Vec::new(), ListSchedules::default());
    args.limit = Some(1000);
    for _ in 0..PAGES_MAX {
        let page = match in_time(server, Box::pin(server.ask(server.engine.list_schedules(args.clone())))).await {
            Ok(page) => page,
            Err(error) if error.is_forbidden() => return None,
            Err(error) => return Some(of_failed_read(CHECK, &error)),
        };
        schedules.extend(page.items);
        args.cursor = page.next;
        if args.cursor.is_none() {
            break;
        }
    }
    judge(&schedules, args.cursor.is_some())
}

/// Builds the finding. `has_more` is true if further schedules were not read.
fn judge(schedules: &[ScheduleView], has_more: bool) -> Option<Finding> {
    let seen = format!("{}{}", if has_more { "the first " } else { "" }, schedules.len());
    let unread = if has_more { "; the others were not checked, see `leasehold schedule list`" } else { "" };
    let awake = schedules.iter().filter(|one| !matches!(one.state, ScheduleState::Paused | ScheduleState::Retired));
    let resting: Vec<_> = awake.filter_map(|schedule| Some((schedule, schedule.ahead_at?))).collect();
    let Some((first, until)) = resting.first() else {
        let warnings: Vec<_> =
            schedules.iter().filter_map(|one| Some((&one.namespace, one.warnings.last()?))).collect();
        if let Some((namespace, text)) = warnings.first() {
            let detail = format!("{} of {seen} with a warning; in {namespace}, {text}{unread}", warnings.len());
            return Some(Finding::warning(
                CHECK,
                output::printable(&detail),
                "`leasehold schedule list` shows all warnings",
            ));
        }
        return (!schedules.is_empty())
            .then(|| Finding::ok(CHECK, format!("none of {seen} is blocked or ahead of the clock{unread}")));
    };
    let example = output::printable(&format!("{} in {} until {until}", first.name, first.namespace));
    let detail = format!(
        "the clock moved backwards, \
         so {} of {seen} schedules are waiting for it to catch up, such as {example}{unread}",
        resting.len()
    );
    Some(Finding::warning(CHECK, detail, "if the clock is now correct, run `leasehold schedule resume NAME` for each"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::doctor::Verdict;

    fn schedule(state: &str, ahead_at: Option<&str>) -> ScheduleView {
        let at = "2027-01-01T00:00:00Z";
        serde_json::from_value(serde_json::json!({
            "name": "report", "namespace": "shop", "state": state, "overlap": "skip", "catch_up": "latest",
            "jitter_ms": 0, "is_queued": false, "ahead_at": ahead_at, "runs": [], "created_at": at, "updated_at": at,
            "counts": {"started": 0, "skipped": 0, "missed": 0, "refused": 0},
        }))
        .unwrap()
    }

    #[test]
    fn only_a_schedule_that_would_run_but_lies_ahead_causes_a_warning() {
        let ahead = Some("2031-01-01T00:00:00Z");
        let mut schedules = vec![schedule("active", None), schedule("paused", ahead)];
        assert_eq!((judge(&[], false), judge(&schedules, false).unwrap().verdict), (None, Verdict::Ok));
        assert!(
            judge(&schedules, true)
                .unwrap()
                .detail
                .contains("first 2 is blocked or ahead of the clock; the others were not checked")
        );
        schedules.push(schedule("active", ahead));
        let found = judge(&schedules, false).unwrap();
        assert_eq!(found.verdict, Verdict::Warning);
        assert!(
            found
                .detail
                .contains("1 of 3 schedules are waiting for it to catch up, such as report in shop until 2031-01-01"),
            "{}",
            found.detail
        );
    }
}
