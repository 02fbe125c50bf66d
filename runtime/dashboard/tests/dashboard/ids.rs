//! Every id on a page is whole, so that it can be pasted into the command line.

use crate::site::Site;
use crate::world::fill;
use leasehold_contract::{Looking, SearchExecutions};
use std::time::Duration;

#[tokio::test]
async fn no_page_shows_a_part_of_an_id_or_another_spelling() {
    let site = Site::new().await;
    let world = fill(&site, "shop", "plain").await;
    let root = site.root().await;
    // This puts an execution's id into the audit log.
    root.post(&format!("/executions/{}/cancel", world.executions[4].plain()), &[]).await;
    site.advance(Duration::from_secs(70));

    let executions = site.engine.search_executions(SearchExecutions::default()).await.unwrap().items;
    let mut ids: Vec<_> = executions.iter().map(|execution| execution.execution_id.plain()).collect();
    ids.extend([world.flow.to_string(), world.budget.to_string(), world.quota.to_string()]);

    for page in root.crawl(10).await {
        let text = page.text("title, #page");
        assert!(!text.contains("{fp:"), "{}: {text}", page.address);

        let words = text.split(|sign: char| !sign.is_ascii_alphanumeric() && sign != '-');
        for word in words.filter(|word| word.len() >= 8 && !ids.iter().any(|id| id == word)) {
            assert!(!ids.iter().any(|id| id.ends_with(word)), "{} shows {word}: {text}", page.address);
        }
    }
}

#[tokio::test]
async fn a_list_has_the_whole_id_outside_its_link_so_that_a_click_selects_it() {
    let site = Site::new().await;
    let id = site.submit(site.client.submit("job", "")).await;

    let page = site.root().await.get("/executions").await;

    assert_eq!(page.all("tbody .id"), [id.plain()]);
    assert!(page.select("tbody a .id").is_empty());
}
