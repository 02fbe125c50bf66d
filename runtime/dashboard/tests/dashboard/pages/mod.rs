//! Reads the pages about errors, approvals, capacity and the server, and performs each of their actions.

mod access;
mod actors;
mod approvals;
mod errors;
mod frame;
mod lanes;
mod limits;
mod live_actors;
mod schedules;
mod tasks;

use crate::site::{Seen, Site, Visitor};
use axum::http::StatusCode;

/// Breaks out of an element and of an attribute, unless it is escaped.
const MARKUP: &str = "\"'><xss onx=1>&lt;";

/// Follows the link with this text, and checks that no user's markup has become an element.
async fn click(visitor: &Visitor, page: &Seen, text: &str) -> Seen {
    let next = visitor.get(&page.link(text)).await;
    assert_eq!(next.status, StatusCode::OK, "{}: {}", next.address, next.page());
    assert!(next.select("xss, [onx]").is_empty(), "{}", next.address);
    next
}

/// Presses the button with this text, which acts at once.
async fn press(visitor: &Visitor, page: &Seen, text: &str) -> Seen {
    visitor.post(&action(page, text), &[]).await
}

#[track_caller]
fn action(page: &Seen, text: &str) -> String {
    let place = page.all("#page form.act").iter().position(|button| button == text);
    page.attrs("#page form.act", "action")
        .swap_remove(place.unwrap_or_else(|| panic!("no `{text}` in: {}", page.page())))
}

#[tokio::test]
async fn each_page_of_a_new_store_says_what_it_will_hold() {
    let site = Site::new().await;
    site.advance(std::time::Duration::from_hours(2));
    let root = site.root().await;
    for (path, text) in [
        ("/errors", "No failures in the last hour."),
        ("/errors?window=24H", "No failures since 22:13."),
        ("/approvals", "No pending approvals."),
        ("/schedules", "No schedules yet."),
        ("/tasks", "No tasks yet."),
        ("/actors", "No actors yet."),
        ("/actors?stuck=true", "No mailbox is stuck."),
        ("/lanes", "No lanes yet."),
        ("/workers", "No workers are registered."),
        ("/limits", "No budgets yet."),
        ("/limits", "No quotas yet."),
        ("/bulk", "No bulk jobs yet."),
        ("/system", "Nothing is stuck."),
        ("/access", "No API keys yet."),
        ("/access/audit?caller=nobody", "Nothing matches."),
    ] {
        assert!(root.get(path).await.text(".empty").contains(text), "{path}");
    }
}

#[tokio::test]
async fn the_system_page_names_the_node_and_the_retention_but_not_to_a_confined_key() {
    use leasehold_contract::{Retention, SetRetention};
    let site = Site::new().await;
    let rule =
        SetRetention { lane_id: Some(MARKUP.parse().unwrap()), max_count: Some(5000), ..SetRetention::default() };
    site.engine.set_retention(rule).await.unwrap();
    let page = site.role("viewer").await.get("/system").await;
    page.says("Nodes 1 single node").says("This node Serving").says("Store Memory");
    page.says("Component").says("retention 1 0 0");
    page.says(&format!("In the lane {MARKUP} The newest 5,000"));
    assert_eq!(site.confined("admin", "shop").await.get("/system").await.status, StatusCode::FORBIDDEN);
}
