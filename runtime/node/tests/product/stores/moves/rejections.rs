//! Checks what a move rejects, and what its stores reject while it runs.

use super::{RELEASED, at_full_size, fails, filled, insert_into_inbox, meanwhile, move_to, open, run, sql, url, work};
use crate::stores::fixtures::{Site, terminate};
use futures::FutureExt as _;
use leasehold::SqliteOptions;
use leasehold::store_move::Progress;
use leasehold_backend::transfer::INBOX_CLOSED;
use leasehold_backend::{Clock as _, Entropy as _, ManualClock, Setting, SystemClock, SystemEntropy};
use leasehold_core::ids::NodeId;
use leasehold_sqlite::{FileKind, SqliteBackend};
use sqlx::{Connection as _, Executor as _, PgConnection};
use std::sync::Arc;

fn new_node() -> NodeId {
    NodeId::from_uuid(SystemEntropy::default().uuid())
}

/// Checks that a move fails, and leaves the source as a store that can be served.
async fn rejected(source: &Site, to: &str, message: &str) {
    fails(&source.configured(), &["migrate", "--to", to], message).await;
    assert_eq!(source.configured().done(&["migrate", "--abandon"]).await, "the store is not being moved\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unsafe_move_is_rejected() {
    a_rejected_move_does_not_even_upgrade_the_source().await;
    at_full_size(vec![
        a_running_server_and_a_live_lease_are_rejected().boxed_local(),
        a_node_or_a_submit_just_before_the_freeze_stops_the_move().boxed_local(),
        neither_store_takes_a_node_or_a_submit_during_the_copy().boxed_local(),
        stranded_work_and_unconfirmed_replicas_stop_the_move().boxed_local(),
        an_open_transaction_cannot_lose_its_submit().boxed_local(),
        the_applications_tables_stay_usable_and_only_the_new_inbox_is_open().boxed_local(),
        a_copy_that_differs_does_not_retire_the_source().boxed_local(),
    ])
    .await;
}

async fn a_rejected_move_does_not_even_upgrade_the_source() {
    let source = filled(Site::sqlite(), RELEASED);
    let target = Site::sqlite();
    fails(&target.configured(), &["migrate", "--to", &url(&source)], "There is no store").await;
    rejected(&source, "work.db", "must be sqlite:PATH").await;
    rejected(&source, &url(&source), "in use").await;
    rejected(&source, &url(&filled(Site::sqlite(), RELEASED)), "already holds").await;
    insert_into_inbox(&source).await.unwrap();
    rejected(&source, &url(&target), "inbox holds submits").await;

    let slow = Arc::new(ManualClock::new(SystemClock::default().now().minus(5000)));
    let behind = SqliteBackend::open(SqliteOptions::new(target.address()), slow).await.unwrap();
    let error = run(&*open(&source).await, &behind, drop).await.unwrap_err();
    assert!(error.to_string().contains("ms behind the source's"), "{error}");

    assert_eq!(leasehold_sqlite::inspect(source.address().as_ref()).await.unwrap().kind, FileKind::Store(9));
}

async fn a_running_server_and_a_live_lease_are_rejected() {
    for source in [Site::sqlite, Site::postgres, Site::valkey] {
        let source = source();
        let target = Site::sqlite();
        let (mut server, address) = source.serve().await;
        fails(&source.configured(), &["migrate", "--to", &url(&target)], "Stop all servers").await;

        let id = work::submit(&address).await;
        work::claim(&address).await;
        terminate(&mut server).await;

        rejected(&source, &url(&target), &format!("hold leases in the source, such as on {}", id.plain())).await;
    }
}

async fn a_node_or_a_submit_just_before_the_freeze_stops_the_move() {
    let cases: [(fn() -> Site, _); 4] =
        [(Site::postgres, "in use"), (Site::valkey, "in use"), (Site::postgres, "inbox"), (Site::sqlite, "inbox")];
    for (site, reason) in cases {
        let site = filled(site(), RELEASED);
        let source = open(&site).await;
        let slip_in = |at| match (at, reason) {
            (Progress::Checked, "inbox") => meanwhile(insert_into_inbox(&site)).unwrap(),
            (Progress::Checked, _) => meanwhile(source.register_node(new_node(), 600_000)).unwrap(),
            _ => {}
        };

        let error = run(&*source, &*open(&Site::sqlite()).await, slip_in).await.unwrap_err();
        assert!(error.to_string().contains(reason), "{error}");
        assert_eq!(source.mark().await.unwrap(), None);
    }
}

async fn neither_store_takes_a_node_or_a_submit_during_the_copy() {
    let sites = [filled(Site::sqlite(), RELEASED), Site::postgres(), Site::valkey(), Site::sqlite()];
    for pair in sites.array_windows::<2>() {
        let stores = [open(&pair[0]).await, open(&pair[1]).await];
        let mut disturb = Some(async {
            for (site, store) in pair.iter().zip(&stores) {
                let reason = if store.exclusive() { "in use" } else { "migrate --to" };
                fails(&site.configured(), &["serve"], reason).await;
                if !store.exclusive() {
                    // A node that had opened the store before the move only registers again.
                    let error = open(site).await.register_node(new_node(), 600_000).await.unwrap_err();
                    assert!(error.to_string().contains(reason), "{error}");
                }
                if !matches!(site, Site::Redis(_)) {
                    assert!(insert_into_inbox(site).await.unwrap_err().contains(INBOX_CLOSED));
                }
            }
        });

        let on = |at| disturb.take_if(|_| matches!(at, Progress::Copying(_))).map_or((), meanwhile);
        run(&*stores[0], &*stores[1], on).await.unwrap();
        assert!(disturb.is_none());
    }
}

async fn an_open_transaction_cannot_lose_its_submit() {
    const INSERT: &str =
        "INSERT INTO leasehold.inbox (partition, execution, create_bytes) VALUES (0, gen_random_uuid(), '0')";
    let source = filled(Site::postgres(), RELEASED);
    let target = Site::sqlite();
    let mut application = PgConnection::connect(&url(&source)).await.unwrap();
    application.execute("BEGIN").await.unwrap();
    application.execute(INSERT).await.unwrap();
    rejected(&source, &url(&target), "An open transaction").await;

    application.execute("ROLLBACK; BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT FROM leasehold.meta").await.unwrap();
    move_to(&source, &target).await;
    assert!(application.execute(INSERT).await.unwrap_err().to_string().contains(INBOX_CLOSED));
}

async fn the_applications_tables_stay_usable_and_only_the_new_inbox_is_open() {
    let sites = [filled(Site::sqlite(), RELEASED), Site::postgres(), Site::sqlite()];
    for [source, target] in sites.array_windows() {
        sql(source, "CREATE TABLE orders (id integer PRIMARY KEY); INSERT INTO orders VALUES (1)").await.unwrap();
        move_to(source, target).await;

        sql(source, "INSERT INTO orders VALUES (2)").await.unwrap();
        assert!(sql(source, "INSERT INTO orders VALUES (1)").await.is_err(), "the old row is gone");
        assert!(insert_into_inbox(source).await.unwrap_err().contains(INBOX_CLOSED));
        insert_into_inbox(target).await.unwrap();
        sql(target, "DELETE FROM inbox").await.unwrap();
    }
}

async fn a_copy_that_differs_does_not_retire_the_source() {
    for damage in ["DELETE FROM kept", "DELETE FROM events", "UPDATE blob_rows SET bytes = x'00'"] {
        let source = filled(Site::sqlite(), RELEASED);
        let target = Site::sqlite();
        let stores = [open(&source).await, open(&target).await];
        let mut damage = Some(sql(&target, damage));
        let on = |at| damage.take_if(|_| matches!(at, Progress::Verifying(_))).map_or(Ok(()), meanwhile).unwrap();

        let error = run(&*stores[0], &*stores[1], on).await.unwrap_err();
        assert!(error.to_string().contains("The copy differs"), "{error}");
        assert!(leasehold::store_move::abandon(&*stores[0]).await.unwrap().is_some());
    }
}

async fn stranded_work_and_unconfirmed_replicas_stop_the_move() {
    let site = filled(Site::postgres(), RELEASED);
    let source = open(&site).await;
    let settings = source.membership().unwrap();
    let stranded = br#"{"stranded":[["{fp:0}:00000000-0000-4000-8000-000000000001",1]]}"#;
    let target = Site::cluster();
    settings.swap_setting(Setting::Incidents, None, stranded).await.unwrap();
    rejected(&site, &url(&target), "work_stranded").await;
    settings.swap_setting(Setting::Incidents, Some(stranded), br#"{"stranded":[]}"#).await.unwrap();

    let Site::Cluster(_, cluster) = &target else { unreachable!() };
    let set_rule = |rule| {
        for node in cluster.nodes() {
            node.command(&["ACL", "SETUSER", "default", rule]).unwrap();
        }
    };
    let args = ["migrate", "--to", &url(&target)];
    set_rule("-cluster|nodes");
    fails(&site.configured(), &args, "does not list its replicas").await;
    set_rule("+cluster|nodes");
    site.configured().done(&args).await;
}

#[tokio::test]
async fn a_database_that_cannot_hold_all_text_is_rejected_before_the_freeze() {
    let (source, target) = (Site::sqlite(), Site::postgres());
    let Site::Postgres(server) = &target else { unreachable!() };
    server.sql("CREATE DATABASE latin ENCODING LATIN1 LOCALE 'C' TEMPLATE template0").unwrap();
    source.configured().done(&["migrate"]).await;

    rejected(&source, &server.url_of("latin"), "encoding LATIN1").await;
}

#[tokio::test]
async fn a_move_to_a_server_without_an_append_only_file_is_rejected() {
    let settings = vec![("appendonly".to_owned(), "no".to_owned())];
    let target = leasehold_services::Redis::start(&leasehold_services::RedisConfig { settings, ..Default::default() });
    let (source, target) = (Site::sqlite(), target.unwrap());
    source.configured().done(&["migrate"]).await;

    rejected(&source, &target.url(), "no append-only file").await;
}
