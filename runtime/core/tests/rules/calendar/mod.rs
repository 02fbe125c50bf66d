//! The calendar: cron texts, zones and intervals.

mod budgets;
mod clock_changes;
mod naive;
mod texts;

use leasehold_core::calendar::{COUNT_MAX, Calendar};
use leasehold_core::time::TimestampMs;

fn at(time: &str) -> TimestampMs {
    TimestampMs(time.parse::<jiff::Timestamp>().unwrap().as_millisecond())
}

fn refusal(result: Result<Calendar, leasehold_core::error::EngineError>) -> String {
    let error = result.unwrap_err();
    assert_eq!(error.code(), "invalid_input");
    error.to_string()
}

#[test]
fn an_interval_counts_from_its_anchor_or_from_1970_and_ignores_zones() {
    let anchored = Calendar::new(None, Some("Asia/Kolkata"), Some(1500), Some(TimestampMs(10_000))).unwrap();
    let times: Vec<_> = anchored.times_after(TimestampMs(0)).take(3).map(|time| time.0).collect();
    assert_eq!(times, [10_000, 11_500, 13_000]);
    let latest = [9999, 10_000, 12_999].map(|ms| anchored.latest_at_or_before(TimestampMs(ms)).map(|time| time.0));
    assert_eq!(latest, [None, Some(10_000), Some(11_500)]);
    let daily = Calendar::new(None, Some("Asia/Kolkata"), Some(86_400_000), None).unwrap();
    assert_eq!(daily.next_after(at("2027-01-01T09:00Z")), Some(at("2027-01-02T00:00Z")));
    assert_eq!((daily.text(), daily.time_zone()), (None, None));
}

#[test]
fn a_timing_has_one_text_or_one_interval_of_at_least_a_second() {
    assert!(refusal(Calendar::new(None, None, None, None)).contains("set either cron"));
    assert!(refusal(Calendar::new(Some("@daily"), None, Some(1000), None)).contains("only one"));
    assert!(refusal(Calendar::every(999, None)).contains("at least 1000"));
    assert!(refusal(Calendar::new(None, Some("Mars"), Some(1000), None)).contains("not a known time zone"));
    assert!(Calendar::every(1000, None).is_ok());
}

#[test]
fn a_zone_is_utc_unless_named_and_gets_its_proper_name() {
    let zone = |text, zone| Calendar::cron(text, zone).unwrap().time_zone().unwrap().to_owned();
    assert_eq!(zone("@daily", None), "UTC");
    assert_eq!(zone("@daily", Some(" \"europe/berlin\"\r\n")), "Europe/Berlin");
    assert_eq!(zone("CRON_TZ=EUROPE/BERLIN @daily", Some("Europe/Berlin")), "Europe/Berlin");
    for unknown in ["", "PST", "UTC+2", "+02:00", "America/New York", "Etc/Unknown", "../../etc/passwd"] {
        assert!(refusal(Calendar::cron("@daily", Some(unknown))).contains("give an IANA name"), "{unknown}");
    }
    let twice = refusal(Calendar::cron("TZ=Asia/Tokyo @daily", Some("UTC")));
    assert!(twice.contains("Asia/Tokyo, but time_zone is UTC"), "{twice}");
}

#[test]
fn spellings_of_one_text_have_one_clean_form() {
    for pasted in ["0 8 * * mon", "'0\t8  * * MON'\r\n", "TZ=UTC 0 8 * * Mon # weekly"] {
        assert_eq!(Calendar::cron(pasted, None).unwrap().text(), Some("0 8 * * MON"));
    }
}

#[test]
fn searches_end_at_any_distance() {
    let rare = Calendar::cron("0 0 * 2 MON#5", Some("Europe/Berlin")).unwrap();
    assert_eq!(rare.next_after(at("2072-03-01T00:00Z")), Some(at("2112-02-29T00:00+01")));
    assert_eq!(rare.latest_at_or_before(at("2112-02-01T00:00Z")), Some(at("2072-02-29T00:00+01")));
    let (first, last) = (TimestampMs(i64::MIN), TimestampMs(i64::MAX));
    for calendar in [Calendar::cron("* * * * * *", Some("America/New_York")), Calendar::every(1000, None)] {
        let calendar = calendar.unwrap();
        assert_eq!((calendar.next_after(first), calendar.next_after(last)), (Some(TimestampMs(0)), None));
        assert_eq!(calendar.latest_at_or_before(first), None);
        assert!(calendar.latest_at_or_before(last) > Some(at("4899-01-01T00:00Z")));
    }
}

#[test]
fn a_count_leaves_out_its_start_and_is_bounded_for_a_text() {
    let (from, until) = (at("2027-01-01T00:00Z"), at("2027-01-01T00:00:05Z"));
    let (text, interval) = (Calendar::cron("* * * * * *", None).unwrap(), Calendar::every(1000, None).unwrap());
    for calendar in [&text, &interval] {
        assert_eq!((calendar.count_between(from, until), calendar.count_between(until, from)), (5, 0));
    }
    let year = at("2028-01-01T00:00Z");
    assert_eq!((text.count_between(from, year), interval.count_between(from, year)), (COUNT_MAX as u64, 365 * 86_400));
}
