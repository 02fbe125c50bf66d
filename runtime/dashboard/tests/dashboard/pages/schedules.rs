//! Schedules, their words and their actions.

use super::{MARKUP, click, press};
use crate::site::{START, Site, eventually};
use axum::http::StatusCode;
use leasehold_contract::Engine;
use leasehold_contract::{GetSchedule, ScheduleState, ScheduleView};
use leasehold_sdk::Schedule;
use std::time::Duration;

async fn stored(site: &Site, name: &str) -> ScheduleView {
    let engine: &dyn Engine = &site.engine;
    engine.get_schedule(GetSchedule::new(name)).await.unwrap().schedule.unwrap()
}

#[tokio::test]
async fn a_cron_text_is_said_in_words_only_where_they_are_exact() {
    let cases = [
        ("30 2 * * *", "At 02:30 every day"),
        ("0 8,20 * * mon-fri", "At 08:00 and 20:00 on Monday to Friday"),
        ("* * * * *", "Every minute"),
        ("*/15 9-17 * * 1,3,7", "Every 15 minutes from 09:00 to 17:59 on Monday, Wednesday and Sunday"),
        ("*/10 * * * * *", "Every 10 seconds"),
        ("@hourly", "Every hour"),
        ("5,35 */6 * * *", "Every 6 hours at :05 and :35"),
        ("15 9-17 * * *", "Every hour from 09:15 to 17:15"),
        ("@yearly", "At 00:00 on day 1 of the month in January"),
        ("0 0 L jun-aug ?", "At 00:00 on the last day of the month in June to August"),
        ("0 0 13 * FRI", "At 00:00 on day 13 of the month, and also on Friday"),
        ("0 6 * * FRI#2", "At 06:00 on the second Friday of the month"),
        ("0 6 * * FRIL", "At 06:00 on the last Friday of the month"),
        // It runs at :56 and again at :00.
        ("*/7 * * * *", "Cron expression */7 * * * *"),
        ("0 0 */2 * *", "Cron expression 0 0 */2 * *"),
        ("30 5 4 * * *", "Cron expression 30 5 4 * * *"),
    ];
    let site = Site::new().await;
    for (place, (text, _)) in cases.iter().enumerate() {
        site.client.put_schedule(Schedule::cron(format!("s{place:02}"), *text).submit("work", &1)).await.unwrap();
    }
    let said = site.root().await.get("/schedules").await.all("tbody td.clip");
    assert_eq!(said, cases.map(|(_, words)| format!("{words} UTC")));
}

#[tokio::test]
async fn a_schedule_shows_its_times_in_its_zone_and_its_runs_with_their_outcomes() {
    let site = Site::new().await;
    let schedule = Schedule::cron("night", "30 2 * * *").time_zone("Europe/Berlin").submit("report", &"A-20417");
    site.client.declare_schedules(MARKUP, [schedule]).await.unwrap();
    let (root, name) = (site.root().await, format!("{MARKUP}:night"));
    let engine: &dyn Engine = &site.engine;
    eventually("it is declared", async || {
        engine.get_schedule(GetSchedule::new(&name)).await.unwrap().schedule.is_some()
    })
    .await;
    let list = root.get("/schedules").await;
    let page = click(&root, list.says(&format!("declared by {MARKUP}")).says("None yet"), MARKUP).await;
    page.says("At 02:30 every day, in the time zone Europe/Berlin.").says(&format!("Owner {MARKUP}")).says("A-20417");
    assert!(!page.page().contains("Delete"));
    assert_eq!((page.all(".times li").len(), &*page.all(".times li")[0]), (5, "Wed 15 Nov 02:30 in 3 h"));
    assert!(
        !site
            .role("viewer")
            .await
            .get(&page.address)
            .await
            .says("schedule submits, you need the scope")
            .body
            .contains("A-20417")
    );

    site.advance(Duration::from_hours(4));
    site.fail("default", "no paper").await;
    site.advance(Duration::from_hours(48));
    eventually("it has run again", async || stored(&site, &name).await.counts.started == 2).await;
    let root = site.root().await;
    let page = root.get(&page.address).await;
    assert_eq!(page.says("On schedule 2").says("Missed 1").all("tbody th"), ["Waiting", "Failed"]);
    assert_eq!(click(&root, &page, "Search all runs").await.all("tbody tr").len(), 2);
}

#[tokio::test]
async fn a_schedule_is_paused_resumed_triggered_once_and_backfilled_after_a_count() {
    let site = Site::new().await;
    site.client.put_schedule(Schedule::every(MARKUP, Duration::from_hours(1)).submit("sync", &1)).await.unwrap();
    let producer = site.role("producer").await;
    let page = click(&producer, &producer.get("/schedules").await, MARKUP).await;
    let paused = producer.confirm(&click(&producer, &page, "Pause").await, &[]).await;
    paused.says("No upcoming runs.");
    assert_eq!(stored(&site, MARKUP).await.state, ScheduleState::Paused);
    press(&producer, &paused, "Resume").await.says("Every hour.");
    assert_eq!(stored(&site, MARKUP).await.state, ScheduleState::Active);

    let question = click(&producer, &page, "Run now").await;
    let run = producer.confirm(&question, &[]).await;
    assert_eq!((run.text("h1"), producer.confirm(&question, &[]).await.address), ("sync".to_owned(), run.address));
    assert_eq!(stored(&site, MARKUP).await.runs.len(), 1);

    let range = click(&producer, &page, "Backfill").await;
    for (from, cause) in [("2000h", "more than 1,000 scheduled times"), ("2031-01-01", "in the past"), ("soon", "From")]
    {
        assert_eq!(producer.confirm(&range, &[("from", from)]).await.says(cause).status, StatusCode::BAD_REQUEST);
    }
    producer.confirm(&range, &[("from", "5m")]).await.says("Nothing to backfill");
    // The start is part of the range, and its end is not.
    let counted = producer.confirm(&range, &[("from", "19:00"), ("until", "22:00")]).await;
    assert_eq!(
        (counted.text("h1"), stored(&site, MARKUP).await.runs.len()),
        (format!("Backfill 3 scheduled times of {MARKUP}?"), 1)
    );
    assert_eq!(producer.confirm(&counted, &[]).await.said(), "Created 3 runs. 0 scheduled times already had a run.");
    assert_eq!(producer.confirm(&counted, &[]).await.said(), "Created 0 runs. 3 scheduled times already had a run.");
    producer.post("/schedule/resume?in=default&name=other", &[]).await.says("There is no such schedule");
}

#[tokio::test]
async fn a_schedule_is_found_by_a_filter_and_deleted_and_is_then_not_found() {
    let site = Site::new().await;
    for number in 0..55 {
        let schedule = Schedule::every(format!("sync-{number:02}"), Duration::from_hours(1));
        site.client.put_schedule(schedule.submit("sync", &1)).await.unwrap();
    }
    let root = site.root().await;
    assert_eq!(click(&root, &root.get("/schedules?q=sync").await, "Next page").await.all("tbody tr").len(), 5);
    root.get("/schedules?q=sync+paused").await.says("Nothing matches.");
    let list = root.get("/schedules?q=SYNC-54").await;
    assert_eq!(list.all("tbody th a"), ["sync-54"]);
    let page = click(&root, &list, "sync-54").await;
    assert_eq!(root.confirm(&click(&root, &page, "Delete").await, &[]).await.said(), "Deleted the schedule sync-54.");
    for address in [&page.address, "/bulk/00000000-0000-4000-8000-000000000001"] {
        assert_eq!(root.get(address).await.says("There is no such").status, StatusCode::NOT_FOUND);
    }
}

#[test]
fn a_backfill_and_a_search_take_milliseconds_but_no_seconds() {
    use leasehold_contract::{BackfillSchedule, SearchExecutions};
    use serde_json::{from_value, json};
    let range = |from| {
        from_value::<BackfillSchedule>(json!({"name": "a", "from_at": from, "until_at": "2024-01-01T00:00:00Z"}))
    };
    assert_eq!(range(START.0).unwrap().from_at.0, START);
    assert!(
        range(START.0 / 1000).unwrap_err().to_string().contains("read as milliseconds is 1970-01-20T16:13:20.000Z")
    );
    assert_eq!(from_value::<SearchExecutions>(json!({"since": START.to_string()})).unwrap().since.unwrap().0, START);
}
