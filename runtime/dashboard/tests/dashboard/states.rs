//! The counts by state above the list of executions.

use crate::site::{Seen, Site};
use std::time::Duration;

const WITHOUT_COUNTS: &str = "All Open Waiting Running Delayed Suspended Completed Failed Cancelled";

fn tabs(page: &Seen) -> String {
    page.text("#states a")
}

#[tokio::test]
async fn each_count_leads_to_a_list_of_that_length() {
    let site = Site::new().await;
    for _ in 0..7 {
        site.submit(site.client.submit("send", "").lane("mail")).await;
    }
    site.complete("mail", "").await;
    site.fail("mail", "No route").await;
    site.fail("mail", "No route").await;
    site.claim("mail").await;
    site.submit(site.client.submit("later", "").delay(Duration::from_hours(1))).await;
    let viewer = site.role("viewer").await;

    for (address, expected) in [
        ("/executions", "All 8 Open 5 Waiting 3 Running 1 Delayed 1 Suspended 0 Completed 1 Failed 2 Cancelled 0"),
        (
            "/executions?lane=mail",
            "All 7 Open 4 Waiting 3 Running 1 Delayed 0 Suspended 0 Completed 1 Failed 2 Cancelled 0",
        ),
    ] {
        let page = viewer.get(address).await;
        assert_eq!(tabs(&page), expected);

        for (link, count) in page.attrs("#states a", "href").iter().zip(page.all("#states a b")) {
            let list = viewer.get(link).await;
            assert_eq!(list.all("tbody tr").len().to_string(), count, "{link}");
            assert_eq!(list.attrs("#states [aria-current]", "href"), std::slice::from_ref(link));
        }
    }
    viewer.get("/executions?state=suspended").await.says("No suspended executions.");
}

#[tokio::test]
async fn a_filter_that_the_counts_cannot_follow_has_tabs_without_numbers() {
    let site = Site::new().await;
    site.submit(site.client.submit("send", "").lane("mail").namespace("shop")).await;
    let root = site.root().await;

    for query in ["kind=send", "since=1h", "lane=mail,media", "in=shop", "namespace=shop", "namespace=shop&lane=mail"] {
        let page = root.get(&format!("/executions?{query}")).await;
        assert_eq!(tabs(&page), WITHOUT_COUNTS, "{query}");
        assert_eq!(root.get(&page.link("Waiting")).await.all("tbody tr").len(), 1, "{query}");
    }
}

#[tokio::test]
async fn a_confined_key_sees_only_the_counts_of_its_private_lanes() {
    let site = Site::new().await;
    site.submit(site.client.submit("own", "").namespace("shop").lane("shop:mail")).await;
    for lane in ["rival:mail", "rival:mail", "shared", "shared"] {
        site.submit(site.client.submit("foreign", "").namespace("rival").lane(lane)).await;
    }
    let (root, tenant) = (site.root().await, site.confined("viewer", "shop").await);
    assert!(tabs(&root.get("/executions").await).starts_with("All 5 "));

    for page in [tenant.get("/executions").await, root.get("/executions?namespace=shop").await] {
        assert!(tabs(&page).starts_with("All 1 Open 1 Waiting 1 "), "{}", tabs(&page));
        page.says("The counts cover only the private lanes of shop.");
    }
    for query in ["lane=rival:mail", "lane=shared", "in=rival"] {
        assert_eq!(tabs(&tenant.get(&format!("/executions?{query}")).await), WITHOUT_COUNTS, "{query}");
    }
}
