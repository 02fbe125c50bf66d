//! Holds for every page that links lead to.

use crate::site::{PREFIX, Seen, Site, Visitor, eventually};
use crate::world::{SECRET, fill};
use axum::http::{Method, StatusCode};
use leasehold_contract::{
    Budgets, Bulk, Controls, ListActors, ListApiKeys, ListApprovals, ListBudgets, ListBulks, ListQuotaPolicies,
    ListSchedules, Looking, Quotas, ReadActor, ReadStats, SearchExecutions, Stats, Streams, Upkeep,
};
use std::collections::BTreeSet;
use std::time::Duration;

/// Breaks out of an element and of an attribute, unless it is escaped. It is also a name for a lane.
const MARKUP: &str = "\"'><xss onx=1>&lt;";

fn is_html(page: &Seen) -> bool {
    page.header("content-type").starts_with("text/html")
}

/// Returns true if a route serves an address.
fn serves(route: &str, address: &str) -> bool {
    let path = address.split('?').next().unwrap().strip_prefix(PREFIX).unwrap();
    let (wanted, given): (Vec<_>, Vec<_>) =
        (route.trim_end_matches('/').split('/').collect(), path.split('/').collect());
    wanted.len() == given.len()
        && wanted.iter().zip(given).all(|(wanted, given)| wanted.starts_with('{') || *wanted == given)
}

/// Checks what every page promises a browser.
fn check(page: &Seen) {
    let at = &page.address;
    assert_eq!(page.status, StatusCode::OK, "{at}: {}", page.page());
    assert!(page.header("content-security-policy").starts_with("default-src 'none'; script-src 'self';"), "{at}");
    assert_eq!((page.header("cache-control"), page.header("x-content-type-options")), ("no-store", "nosniff"), "{at}");
    if !is_html(page) {
        return;
    }
    assert_eq!(page.all("h1").len(), 1, "{at}");
    assert!(page.select("xss, [onx], [style], style, script:not([src])").is_empty(), "{at} has markup of a user");
    for name in ["href", "action", "src"] {
        for link in page.attrs(&format!("[{name}]"), name) {
            let inside = link.strip_prefix(PREFIX).is_some_and(|rest| rest.is_empty() || rest.starts_with(['/', '?']));
            assert!(inside || link.starts_with('#'), "{at} links to {link}");
        }
    }
    let ids = page.attrs("[id]", "id");
    assert_eq!(ids.len(), ids.iter().collect::<BTreeSet<_>>().len(), "{at} repeats an id: {ids:?}");
    for symbol in page.attrs("use", "href") {
        assert!(ids.iter().any(|id| *id == symbol[1..]), "{at} lacks {symbol}");
    }
}

#[tokio::test]
async fn markup_of_users_stays_text_and_every_link_keeps_the_prefix() {
    let site = Site::new().await;
    let root = site.root().await;
    root.crawl(1).await.iter().for_each(check);

    let _world = fill(&site, "shop", MARKUP).await;
    site.advance(Duration::from_secs(70));
    let pages = root.crawl(10).await;
    pages.iter().for_each(check);
    for path in [
        "",
        "/executions",
        "/tasks",
        "/flows",
        "/actors",
        "/schedules",
        "/approvals",
        "/errors",
        "/lanes",
        "/workers",
        "/limits",
        "/bulk",
    ] {
        let page = pages.iter().find(|page| page.address == format!("{PREFIX}{path}")).unwrap();
        page.says(MARKUP);
    }
    // These only lead on, or are reached by script.
    let unlinked = ["/oldest", "/find"];
    let plain =
        leasehold_dashboard::paths().into_iter().filter(|(path, takes_post)| !takes_post && !unlinked.contains(path));
    let missed: Vec<_> = plain.filter(|(path, _)| !pages.iter().any(|page| serves(path, &page.address))).collect();
    assert!(missed.iter().all(|(path, _)| path.starts_with("/executions/{id}/")), "no link leads to {missed:?}");

    let typed = form_urlencoded::byte_serialize(MARKUP.as_bytes()).collect::<String>();
    for (path, _) in leasehold_dashboard::paths() {
        let names =
            ["q", "name", "kind", "lane", "error", "state", "tab", "group", "cursor", "back", "copy", "namespace"];
        for name in names {
            let segments = path.split('/').map(|segment| if segment.starts_with('{') { &typed } else { segment });
            let page = root.get(&format!("{}?{name}={typed}", segments.collect::<Vec<_>>().join("/"))).await;
            assert!(!page.status.is_server_error() && !page.body.contains("<xss"), "{}", page.address);
        }
    }
}

/// Returns all that a page can change.
async fn stored(site: &Site) -> String {
    let engine = &site.engine;
    let text = format!(
        "{:?}",
        (
            engine.search_executions(SearchExecutions::default()).await.unwrap().items,
            engine.list_approvals(ListApprovals::default()).await.unwrap(),
            engine.list_schedules(ListSchedules::default()).await.unwrap(),
            engine.list_budgets(ListBudgets::default()).await.unwrap(),
            engine.list_quota_policies(ListQuotaPolicies::default()).await.unwrap(),
            engine
                .list_bulks(ListBulks::default())
                .await
                .unwrap()
                .items
                .into_iter()
                .filter(|job| job.matched > 0)
                .collect::<Vec<_>>(),
            engine
                .list_api_keys(ListApiKeys::default())
                .await
                .unwrap()
                .items
                .iter()
                .map(|key| (&key.name, key.rotated_at))
                .collect::<Vec<_>>(),
        )
    );
    let mut lanes = Vec::new();
    for lane in engine.read_stats(ReadStats::default()).await.unwrap().items {
        let args = leasehold_contract::DescribeLane { lane_id: lane.lane_id.unwrap(), limit: None, wait_ms: None };
        lanes.push(engine.describe_lane(args).await.unwrap());
    }
    let mut actors = Vec::new();
    for mailbox in engine.list_actors(ListActors::default()).await.unwrap().items {
        let args = ReadActor::new(&mailbox.name, &mailbox.key).in_namespace(mailbox.namespace.clone());
        actors.push((engine.read_actor(args).await.unwrap(), mailbox));
    }
    format!("{text} {lanes:?} {actors:?}")
}

type Form = (String, Vec<(String, String)>);

/// Returns every form that the pages offer, with its values.
fn forms(pages: &[Seen]) -> BTreeSet<Form> {
    let fields = scraper::Selector::parse("input[name], button[name]").unwrap();
    let all = pages.iter().flat_map(|page| page.select("#page form[method=post]")).map(|form| {
        let pair = |field: scraper::ElementRef<'_>| {
            (field.attr("name").unwrap().to_owned(), field.attr("value").unwrap_or("1").to_owned())
        };
        (form.attr("action").unwrap().to_owned(), form.select(&fields).map(pair).collect())
    });
    all.collect()
}

async fn submit(visitor: &Visitor, (action, fields): &Form, change: impl FnOnce(&mut axum::http::HeaderMap)) -> Seen {
    let fields: Vec<_> = fields.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
    let mut request = visitor.request(Method::POST, action, &fields);
    change(request.headers_mut());
    visitor.send(request).await
}

#[tokio::test]
async fn a_viewer_sees_no_payload_and_no_button_and_no_foreign_or_hand_made_form_changes_anything() {
    let site = Site::new().await;
    let world = fill(&site, "shop", "plain").await;
    let (root, viewer) = (site.root().await, site.role("viewer").await);
    let of_root = root.crawl(10).await;
    assert!(of_root.iter().filter(|page| page.body.contains(SECRET)).count() > 5);

    for page in viewer.crawl(10).await {
        check(&page);
        assert!(!page.body.contains(SECRET), "{} shows a payload", page.address);
        let buttons = page.all("#page form[method=post], #page [data-dialog]");
        assert!(buttons.is_empty(), "{} offers {buttons:?}", page.address);
    }
    for page in &of_root {
        let seen = viewer.get(&page.address).await;
        // The one form is that of the logout.
        assert!(!seen.body.contains(SECRET) && seen.body.matches("method=\"post\"").count() <= 1, "{}", page.address);
    }
    let probe = viewer.get(&format!("/executions?payload={}", &SECRET[..4])).await;
    assert_eq!((probe.status, probe.all("tbody tr").len()), (StatusCode::FORBIDDEN, 0));

    // The forms of root, and one by hand for each route that root was not offered.
    let mut forms = forms(&of_root);
    assert!(forms.len() > 20, "{forms:?}");
    for (path, _) in leasehold_dashboard::paths().into_iter().filter(|(_, takes_post)| *takes_post) {
        if !forms.iter().any(|(action, _)| serves(path, action)) {
            let id = world.suspended.plain();
            let segments: Vec<_> =
                path.split('/').map(|segment| if segment.starts_with('{') { &id } else { segment }).collect();
            forms.insert((format!("{PREFIX}{}", segments.join("/")), Vec::new()));
        }
    }
    let before = stored(&site).await;
    let foreign = [
        ("origin", "https://evil.example"),
        ("origin", "http://localhost:8000"),
        ("origin", "null"),
        ("sec-fetch-site", "cross-site"),
    ];
    for form in &forms {
        assert_eq!(submit(&viewer, form, |_| {}).await.status, StatusCode::FORBIDDEN, "{form:?}");
        assert_eq!(submit(&site.stranger(), form, |_| {}).await.status, StatusCode::UNAUTHORIZED, "{form:?}");
        assert_eq!(submit(&root, form, |headers| drop(headers.remove("origin"))).await.status, StatusCode::FORBIDDEN);
        for (name, value) in foreign {
            let answer = submit(&root, form, |headers| drop(headers.insert(name, value.parse().unwrap()))).await;
            assert_eq!(answer.status, StatusCode::FORBIDDEN, "{form:?} with {value}");
        }
    }
    assert_eq!(stored(&site).await, before);

    // The same forms work for root from our own origin.
    let mut done = 0;
    for form in &forms {
        let answer = submit(&root, form, |_| {}).await;
        assert!(answer.status != StatusCode::INTERNAL_SERVER_ERROR, "{form:?}: {}", answer.page());
        done += usize::from(answer.status == StatusCode::SEE_OTHER);
    }
    assert!(done > 15, "{done}");
    assert_ne!(stored(&site).await, before);
}

#[tokio::test]
async fn a_confined_key_sees_nothing_foreign_and_changes_nothing_foreign() {
    let site = Site::new().await;
    let foreign = fill(&site, "rival", "alien").await;
    let (root, tenant) = (site.root().await, site.confined("operator", "shop").await);
    let of_root = root.crawl(10).await;
    let mut signs: Vec<_> = foreign.executions.iter().map(|id| id.uuid().to_string()[28..].to_owned()).collect();
    signs.extend([foreign.flow.to_string(), foreign.budget.to_string(), foreign.quota.to_string()]);
    signs.extend(["alien".to_owned(), "rival".to_owned()]);

    let before = stored(&site).await;
    // A job shows its filter to the tenant who gave it, so those that name something foreign are left out.
    let (jobs, others): (Vec<_>, Vec<_>) = forms(&of_root).into_iter().partition(|form| form.0.contains("/matches/"));
    let jobs: Vec<_> = jobs.into_iter().filter(|job| !signs.iter().any(|sign| job.0.contains(sign))).take(20).collect();
    assert!(jobs.len() >= 3, "{jobs:?}");
    for form in others.into_iter().chain(jobs) {
        let answer = submit(&tenant, &form, |_| {}).await;
        // A job of the tenant covers its own namespace, which is empty.
        assert!(answer.status.is_client_error() || form.0.contains("/matches/"), "{form:?}: {}", answer.status);
    }
    eventually("all jobs have ended", async || {
        site.engine.list_bulks(ListBulks { open: true }).await.unwrap().items.is_empty()
    })
    .await;
    assert_eq!(stored(&site).await, before);

    let own = fill(&site, "shop", "native").await;
    site.advance(Duration::from_secs(70));
    // Root looks first, so that the shared reads hold its answers.
    let shown: String = root.crawl(2).await.into_iter().map(|page| page.body).collect();
    assert!(signs.iter().all(|sign| shown.contains(sign)));

    let pages = tenant.crawl(10).await;
    assert!(pages.iter().any(|page| page.address.contains(&own.suspended.plain())));
    for page in &pages {
        check(page);
        let leak = signs.iter().find(|sign| page.body.contains(*sign));
        assert_eq!(leak, None, "{}", page.address);
    }
    // A page may repeat what its address has said.
    for address in of_root.iter().map(|page| &page.address) {
        let joint = if address.contains('?') { '&' } else { '?' };
        for address in [address.clone(), format!("{address}{joint}namespace=rival")] {
            let page = tenant.get(&address).await;
            let leak = signs.iter().find(|sign| page.body.contains(*sign) && !address.contains(*sign));
            assert_eq!(leak, None, "{address}");
            assert!(!page.body.contains(&format!("{SECRET} alien")), "{address}");
        }
    }
}

#[tokio::test]
async fn a_read_only_server_offers_root_no_change() {
    let site = Site::with(|access| access.read_only = true).await;
    let world = fill(&site, "shop", "plain").await;
    for visitor in [site.root().await, site.person("ann", &[], "admin")] {
        for page in visitor.crawl(3).await {
            check(&page);
            assert!(page.all("#page form[method=post], #page [data-dialog]").is_empty(), "{}", page.address);
        }
        let refused = visitor.post(&format!("/executions/{}/cancel", world.suspended.plain()), &[]).await;
        assert_eq!(refused.says("read-only").status, StatusCode::FORBIDDEN);
    }
}
