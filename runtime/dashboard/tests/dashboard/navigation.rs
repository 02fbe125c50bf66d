//! The side bar leaves out the sections that the store does not use.
//!
//! Tokio's time is paused, so that a busy machine cannot make a check for a section time out.

use crate::site::{Seen, Site};
use crate::world::fill;
use axum::http::StatusCode;
use std::time::Duration;

const ALWAYS: [&str; 8] = ["Overview", "Executions", "Tasks", "Errors", "Lanes", "Workers", "System", "Access"];
const OPTIONAL: [(&str, &str); 6] = [
    ("Flows", "/flows"),
    ("Actors", "/actors"),
    ("Schedules", "/schedules"),
    ("Approvals", "/approvals"),
    ("Limits", "/limits"),
    ("Bulk jobs", "/bulk"),
];

fn optional(page: &Seen) -> Vec<&'static str> {
    let shown = page.text("#sections a");
    OPTIONAL.into_iter().map(|(name, _)| name).filter(|name| shown.contains(name)).collect()
}

#[tokio::test(start_paused = true)]
async fn an_unused_section_is_listed_only_on_its_own_page() {
    let site = Site::new().await;
    site.submit(site.client.submit("job", "")).await;
    let root = site.root().await;

    for (name, path) in OPTIONAL {
        let page = root.get(path).await;
        assert_eq!(page.status, StatusCode::OK);
        assert_eq!(optional(&page), [name]);
        assert_eq!(page.text("#sections [aria-current]"), name);
    }
    assert_eq!(root.get("/").await.all("#sections a"), ALWAYS);
}

#[tokio::test(start_paused = true)]
async fn a_section_appears_within_a_minute_of_its_first_use() {
    let site = Site::new().await;
    let root = site.root().await;
    assert!(optional(&root.get("/").await).is_empty());

    let _world = fill(&site, "shop", "plain").await;
    site.advance(Duration::from_secs(60));

    assert_eq!(optional(&root.get("/").await), OPTIONAL.map(|(name, _)| name));
}

#[tokio::test(start_paused = true)]
async fn a_new_bulk_job_is_listed_at_once() {
    let site = Site::new().await;
    site.submit(site.client.submit("job", "")).await;
    let root = site.root().await;

    root.confirm(&root.get("/matches/cancel").await, &[]).await;

    assert_eq!(optional(&root.get("/").await), ["Bulk jobs"]);
}

#[tokio::test(start_paused = true)]
async fn the_sections_of_a_confined_key_do_not_depend_on_other_namespaces() {
    let site = Site::new().await;
    let tenant = site.confined("operator", "shop").await;
    let before = tenant.get("/").await.text("#sections");

    let _world = fill(&site, "rival", "alien").await;
    site.advance(Duration::from_secs(60));
    site.root().await.get("/").await;

    assert_eq!(before, "Overview Executions Tasks Flows Errors Capacity Lanes Workers");
    assert_eq!(tenant.get("/").await.text("#sections"), before);
}
