//! Keys and the audit.

use super::{MARKUP, click};
use crate::site::{Site, Visitor};
use axum::http::{Method, StatusCode};
use leasehold_contract::{GetApiKey, Role, Upkeep};
use std::time::Duration;

async fn opens(site: &Site, secret: &str) -> bool {
    // A node trusts a key for five seconds.
    site.advance(Duration::from_secs(6));
    let visitor: Visitor = site.stranger();
    visitor.send(visitor.request(Method::POST, "/login", &[("key", secret)])).await.status == StatusCode::SEE_OTHER
}

#[tokio::test]
async fn a_key_is_created_rotated_and_revoked_and_each_secret_is_shown_once() {
    let site = Site::new().await;
    let root = site.root().await;
    let question = click(&root, &root.get("/access").await, "Create an API key").await;
    let form = [("name", "checkout"), ("role", "producer"), ("confined", "shop"), ("lanes", "mail, media")];
    for (wrong, cause) in
        [(("name", MARKUP), "ASCII letters"), (("expires", "soon"), "not a duration"), (("role", "boss"), "boss")]
    {
        let refused = root.confirm(&question, &[&form[..], &[wrong]].concat()).await;
        assert_eq!(refused.says(cause).status, StatusCode::BAD_REQUEST);
    }
    let issued = root.confirm(&question, &form).await;
    let first = issued.text("#secret");
    assert_eq!((issued.header("cache-control"), issued.header("set-cookie")), ("no-store", ""));
    assert_eq!(issued.attrs("#page", "data-poll").concat(), "");
    let key = site.engine.get_api_key(GetApiKey::new("checkout")).await.unwrap();
    assert_eq!((key.role, key.namespace, key.lanes.len()), (Some(Role::Producer), Some("shop".parse().unwrap()), 2));
    assert_eq!(key.expires_at.unwrap().0.since(site.now()), 90 * 86_400_000);
    assert!(opens(&site, &first).await);

    let list = root.get("/access").await;
    assert!(!list.says("shop and lanes mail media").body.contains(&first));
    let second = root.confirm(&click(&root, &list, "Rotate").await, &[("grace", "1h")]).await.text("#secret");
    assert!(opens(&site, &first).await && opens(&site, &second).await);
    root.get("/access").await.says("The old secret works until 23:13");
    let third = root.confirm(&click(&root, &list, "Rotate").await, &[("grace", "0")]).await.text("#secret");
    assert!(!opens(&site, &second).await && opens(&site, &third).await);

    let question = click(&root, &list, "Revoke").await;
    assert_eq!(question.text("#question button.danger"), "Revoke checkout");
    assert_eq!(root.confirm(&question, &[]).await.says("No API keys yet.").said(), "Revoked the key checkout.");
    assert!(!opens(&site, &third).await);

    let audit = root.get("/access/audit?caller=root&operation=rotate_api_key").await;
    assert_eq!(audit.all("tbody tr").len(), 2);
    let all = click(&root, &audit, "Clear").await;
    all.says("revoke_api_key").says("invalid_input").says("checkout");
    assert!([first, second, third].iter().all(|secret| !all.body.contains(secret)));
}

#[tokio::test]
async fn keys_and_the_audit_are_paged_and_only_for_an_admin_of_the_whole_server() {
    let site = Site::new().await;
    for number in 0..50 {
        // A node looks up only twenty new keys in a second.
        site.advance(Duration::from_millis(100));
        site.login(&site.key(&format!("key-{number:02}"), "viewer", None).await).await;
    }
    let admin = site.role("admin").await;
    let first = admin.get("/access").await;
    assert_eq!(first.all("tbody tr").len(), 50);
    click(&admin, first.says("admin Yours"), "Revoke").await.says("You are logged in with this key.");
    let second = click(&admin, &first, "Next page").await;
    assert_eq!(second.says("key-49").says("First page").all("tbody tr").len(), 1);
    click(&admin, &admin.get("/access/audit").await, "Next page").await.says("key-00");

    site.person(MARKUP, &[], "operator").post("/lane/state?name=mail&to=paused", &[]).await;
    click(&admin, &admin.get("/access/audit").await, MARKUP).await.says("set_lane_state");
    for visitor in [site.role("operator").await, site.confined("admin", "shop").await] {
        for path in ["/access", "/access/audit", "/access/key-00/revoke"] {
            let page = visitor.get(path).await;
            assert_eq!((page.status, page.page().contains("key-00")), (StatusCode::FORBIDDEN, false), "{path}");
        }
    }
}

#[tokio::test]
async fn a_server_without_a_token_says_that_keys_do_not_count() {
    let site = Site::with(|access| access.token = None).await;
    site.stranger().get("/access").await.says("This server does not require authentication.");
}

#[tokio::test]
async fn a_change_of_a_key_keeps_the_other_fields_and_the_audit_shows_it() {
    let site = Site::new().await;
    let root = site.root().await;
    let form = [("name", "ann"), ("confined", "shop"), ("lanes", "mail"), ("priority", "5"), ("retention", "36h")];
    root.confirm(&root.get("/access/create").await, &[&form[..], &[("role", "approver")]].concat()).await;
    let question = click(&root, &root.get("/access").await, "Change").await;
    let list = root.confirm(&question, &[("holder", "person"), ("groups", "risk"), ("priority", "")]).await;
    list.says("Personal").says("shop and lanes mail · retention up to 36h · votes for risk");
    root.get("/access/audit").await.says("personal=true");
}
