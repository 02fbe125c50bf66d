//! The login, the proxy, foreign hosts, prefixes, assets and preferences.

use crate::site::{PREFIX, Site, TOKEN};
use axum::Router;
use axum::extract::ConnectInfo;
use axum::http::{Method, Request, StatusCode};
use leasehold_access::{Access, Grant, Proxy};
use leasehold_contract::{RevokeApiKey, Upkeep};
use leasehold_dashboard::Options;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

#[tokio::test]
async fn a_login_returns_to_the_wanted_page_and_ends_after_twelve_hours() {
    let site = Site::new().await;
    let (visitor, key) = (site.stranger(), site.key("ann", "operator", None).await);
    let form = visitor.get("/executions?lane=mail").await;
    let action = &form.says("Log in").attrs("form", "action")[0];
    let wrong = visitor.post(action, &[("key", "lh_wrong")]).await;
    assert_eq!(wrong.says("This API key is wrong, revoked or expired.").status, StatusCode::UNAUTHORIZED);
    assert!(!wrong.body.contains("lh_wrong"));

    let entered = visitor.send(visitor.request(Method::POST, action, &[("key", &format!("\u{feff}{key}\r\n"))])).await;
    assert_eq!(entered.header("location"), format!("{PREFIX}/executions?lane=mail"));
    let cookie = entered.header("set-cookie");
    assert!(
        cookie.ends_with("; Path=/ops/jobs; Max-Age=43200; SameSite=Lax; HttpOnly") && !cookie.contains(&key[20..])
    );
    assert_eq!(visitor.get("").await.text(".account b"), "ann");
    site.advance(Duration::from_hours(12));
    visitor.get("").await.says("Log in");
}

#[tokio::test]
async fn a_logout_a_revocation_and_a_changed_cookie_each_end_a_login() {
    let site = Site::new().await;
    let root = site.root().await;
    let copied = root.cookies.lock().unwrap().clone();
    root.post("/logout", &[]).await.says("Log in");
    root.get("").await.says("Log in");
    *root.cookies.lock().unwrap() = copied;
    root.get("").await.says("Log in");

    let forger = site.root().await;
    forger.cookies.lock().unwrap().values_mut().for_each(|value| value.insert(value.len() / 2, 'A'));
    forger.get("").await.says("Log in");

    let viewer = site.role("viewer").await;
    site.engine.revoke_api_key(RevokeApiKey::new("viewer")).await.unwrap();
    site.advance(Duration::from_secs(5));
    viewer.get("").await.says("Log in");
}

#[tokio::test]
async fn a_login_leads_nowhere_outside_and_is_secure_under_tls() {
    let site = Site::new().await;
    let visitor = site.stranger();
    for back in [
        "https://evil.example",
        "//evil.example",
        "/ops/jobsx",
        "/ops/jobs/../x",
        "/ops/jobs/%252e%252e/x",
        "/ops/jobs/%5Cx",
    ] {
        let answer =
            visitor.send(visitor.request(Method::POST, &format!("/login?back={back}"), &[("key", TOKEN)])).await;
        assert_eq!(answer.header("location"), PREFIX, "{back}");
    }
    let from = |origin: &str| {
        let mut request = visitor.request(Method::POST, "/login", &[("key", TOKEN)]);
        request.headers_mut().insert("origin", origin.parse().unwrap());
        visitor.send(request)
    };
    assert!(from("https://localhost:7420").await.header("set-cookie").ends_with("; Secure"));
    assert_eq!(from("https://evil.example").await.header("set-cookie"), "");
    let long = visitor.post("/login", &[("key", &"k".repeat(9000))]).await;
    assert_eq!(long.says("exceeds 8 KiB").status, StatusCode::BAD_REQUEST);
}

#[tokio::test]
async fn only_the_proxy_names_people_and_only_a_grant_lets_them_in() {
    let site = Site::with(|access| {
        access.proxy = Some(Proxy::new(&["10.0.0.0/8".to_owned()], "x-user", "x-groups").unwrap());
        access.grants = vec![Grant::new("ops", "operator", None).unwrap()];
    })
    .await;
    let visitor = site.stranger();
    let ask = |peer: &str, headers: &[(&'static str, &str)]| {
        let mut request = visitor.request(Method::GET, "", &[]);
        request.extensions_mut().insert(ConnectInfo(SocketAddr::new(peer.parse().unwrap(), 1)));
        request.headers_mut().extend(
            headers
                .iter()
                .map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap()))
                .collect::<Vec<(axum::http::HeaderName, _)>>(),
        );
        visitor.send(request)
    };
    let ann = ask("10.1.2.3", &[("x-user", "ann"), ("x-groups", "staff, ops")]).await;
    assert_eq!((ann.text(".account b").as_str(), ann.all(".account form").len()), ("ann", 0));
    assert_eq!(ask("10.1.2.3", &[("x-user", "ben"), ("x-groups", "staff")]).await.status, StatusCode::FORBIDDEN);
    let elsewhere = [("x-user", "ann"), ("x-groups", "ops"), ("x-forwarded-for", "10.1.2.3")];
    assert!(ask("192.0.2.1", &elsewhere).await.header("location").contains("/login"));
    assert!(
        ask("10.1.2.3", &[("x-user", "ann"), ("x-user", "eve"), ("x-groups", "ops")])
            .await
            .header("location")
            .contains("/login")
    );
}

#[tokio::test]
async fn a_server_without_a_token_answers_no_foreign_name_and_takes_no_foreign_form() {
    let site = Site::with(|access| access.token = None).await;
    let id = site.submit(site.client.submit("greet", "")).await;
    let (visitor, cancel) = (site.stranger(), format!("/executions/{}/cancel", id.plain()));
    let ask = |method, path: &str, host: &str, origin: &str| {
        let mut request = visitor.request(method, path, &[]);
        request.headers_mut().insert("host", host.parse().unwrap());
        request.headers_mut().insert("origin", origin.parse().unwrap());
        visitor.send(request)
    };
    for host in ["localhost", "app.LOCALHOST:1", "127.0.0.1:7420", "[::1]:7420", "192.0.2.1"] {
        assert_eq!(ask(Method::GET, "", host, "null").await.status, StatusCode::OK, "{host}");
    }
    for host in ["evil.example:7420", "localhost.evil.example"] {
        assert_eq!(ask(Method::GET, "", host, "null").await.says("Add it to http.hosts").status, StatusCode::FORBIDDEN);
        assert_eq!(ask(Method::POST, &cancel, host, &format!("http://{host}")).await.status, StatusCode::FORBIDDEN);
    }
    assert_eq!(ask(Method::POST, &cancel, "localhost", "http://evil.example").await.status, StatusCode::FORBIDDEN);
    assert_eq!(site.state(id).await.as_str(), "waiting");
    let done = visitor.post(&cancel, &[]).await;
    assert_eq!(site.state(id).await.as_str(), "cancelled");
    assert!(!done.said().is_empty() && visitor.get("").await.said().is_empty(), "a message is shown once");
}

#[tokio::test]
async fn the_pages_work_nested_merged_and_at_the_root() {
    let site = Site::new().await;
    let access = || Access::open(Arc::new(site.engine.clone()));
    let mut options = Options::default();
    (options.prefix, options.frame_ancestors) = ("ui/".to_owned(), vec!["https://portal.example".to_owned()]);
    let framed = leasehold_dashboard::router(access(), options);
    for (prefix, router) in [
        ("", leasehold_dashboard::router(access(), Options::default())),
        ("/a/b", Router::new().nest_service("/a/b", leasehold_dashboard::router(access(), Options::default()))),
        ("/a/ui", Router::new().nest("/a", framed)),
    ] {
        let mut visitor = site.stranger();
        visitor.router = router;
        let get = |path: String| visitor.send(Request::get(path).header("host", "localhost").body("".into()).unwrap());
        let page = get(format!("{prefix}/")).await;
        assert_eq!(page.attrs("#sections a", "href")[1], format!("{prefix}/executions"));
        let ancestors = if prefix == "/a/ui" { "https://portal.example" } else { "'none'" };
        assert!(page.header("content-security-policy").ends_with(&format!("frame-ancestors {ancestors}")));
        for file in [page.attrs("head link", "href"), page.attrs("script", "src")].concat() {
            let file = get(file).await;
            assert!(
                file.status.is_success() && file.header("cache-control").ends_with("immutable"),
                "{}",
                file.address
            );
        }
        assert_eq!(get(format!("{prefix}/assets/older/app.css")).await.header("cache-control"), "no-store");
        assert_eq!(
            get(format!("{prefix}/nowhere")).await.says("no page at this address").status,
            StatusCode::NOT_FOUND
        );
    }
    for (prefix, ancestor) in [("/{x}", "'self'"), ("/a/../b", "'self'"), ("/ui", "a; script-src *")] {
        let mut options = Options::default();
        (options.prefix, options.frame_ancestors) = (prefix.to_owned(), vec![ancestor.to_owned()]);
        assert!(options.check().unwrap_err().to_string().contains("use one like"));
    }
}

#[tokio::test]
async fn the_theme_and_the_clock_are_kept() {
    let site = Site::new().await;
    site.submit(site.client.submit("greet", "")).await;
    let root = site.root().await;
    root.cookies.lock().unwrap().insert("leasehold_zone".to_owned(), "Asia%2FTokyo".to_owned());
    let page = root.get("/executions").await;
    assert_eq!(page.text("#pulse a"), "22:13 UTC");
    assert_eq!(page.attrs("time", "title"), ["2023-11-14 22:13:20 UTC\n2023-11-15 07:13:20 JST"]);
    let page = root.get(&page.attrs("#pulse a", "href")[0]).await;
    assert_eq!((page.text("h1").as_str(), page.text("#pulse a").as_str()), ("Executions", "07:13 JST"));
    let page = root.get(&page.attrs("[data-theme-switch]", "href")[0]).await;
    assert_eq!(page.attrs("html", "data-theme"), ["dark"]);
}

#[tokio::test]
async fn two_stores_on_one_host_keep_their_logins_apart() {
    let (first, second) = (Site::new().await, Site::with(|access| access.keystore = None).await);
    let mut browser = first.role("viewer").await;
    for action in ["/login", "/logout"] {
        browser.router = second.router.clone();
        browser.post(action, &[("key", TOKEN)]).await;
        browser.router = first.router.clone();
        assert_eq!(browser.get("").await.text(".account b"), "viewer", "{action}");
    }
}
