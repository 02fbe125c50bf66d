//! The frame of all pages: its badges, and the switch of namespaces.

use crate::site::{START, Site};
use axum::extract::ConnectInfo;
use axum::http::{Method, StatusCode};
use leasehold_access::{Grant, Proxy};
use leasehold_backend::ManualClock;
use leasehold_memory::{CallFault, FaultPlan, MemoryBackend, MemoryStore};
use std::net::SocketAddr;
use std::sync::Arc;

#[tokio::test]
async fn a_count_that_cannot_be_read_is_a_dash_and_no_zero() {
    let clock = Arc::new(ManualClock::new(START));
    let faults = FaultPlan::new();
    let backend = Arc::new(MemoryBackend::with_faults(MemoryStore::new(), clock.clone(), faults.clone()));
    let site = Site::on(backend, clock, |_| {}).await;
    assert!(site.root().await.get("/errors").await.all("#sections .pill").is_empty());
    for _ in 0..100 {
        faults.next_read(CallFault::Busy);
    }
    let page = site.person("ann", &[], "viewer").get("/tasks").await;
    assert!(page.text("#sections").contains("Approvals –"), "{}", page.text("#sections"));
    page.says("Could not load the tasks.");
}

#[tokio::test]
async fn the_switch_lists_the_namespaces_with_recent_work_or_a_private_lane() {
    let site = Site::new().await;
    site.submit(site.client.submit("pay", "").namespace("shop")).await;
    site.submit(site.client.submit("print", "").lane("press:jobs")).await;
    let root = site.root().await;
    let page = root.get("/executions").await;
    assert_eq!(page.all(".switch a"), ["All namespaces", "default", "press", "shop"]);
    assert_eq!(root.get(&page.attrs(".switch a", "href")[3]).await.all("tbody th .name"), ["pay"]);
    assert_eq!(site.confined("viewer", "shop").await.get("/executions").await.text(".switch"), "Namespace shop");
}

#[tokio::test]
async fn a_person_switches_between_the_granted_namespaces_and_has_the_role_of_each() {
    let site = Site::with(|access| {
        access.proxy = Some(Proxy::new(&["127.0.0.1/32".to_owned()], "x-user", "x-groups").unwrap());
        let grants = [("viewer", "press"), ("operator", "shop")];
        access.grants = grants.map(|(role, name)| Grant::new("staff", role, Some(name)).unwrap()).into();
    })
    .await;
    for name in ["press", "shop", "rival"] {
        site.submit(site.client.submit(name, "").namespace(name)).await;
    }
    let visitor = site.stranger();
    let get = |path: &str| {
        let mut request = visitor.request(Method::GET, path, &[]);
        request.extensions_mut().insert(ConnectInfo(SocketAddr::from(([127, 0, 0, 1], 1))));
        request.headers_mut().insert("x-user", "ann".parse().unwrap());
        request.headers_mut().insert("x-groups", "staff".parse().unwrap());
        visitor.send(request)
    };
    let offered = get("/executions").await.attrs(".switch a", "href");
    assert_eq!(offered.len(), 2);
    for (address, name) in offered.iter().zip(["press", "shop"]) {
        let list = get(address).await;
        assert_eq!(list.all("tbody th .name"), [name]);
        assert_eq!(get(&list.link(name)).await.says("Timeline").page().contains("Cancel…"), name == "shop");
    }
    assert_eq!(get("/executions?namespace=rival").await.status, StatusCode::FORBIDDEN);
}
