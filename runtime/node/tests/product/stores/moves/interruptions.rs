//! Stops a move at each of its phases, and then finishes or abandons it.

use super::{
    RELEASED, assert_same_rows, at_full_size, fails, filled, identity_and_log, meanwhile, move_to, open, run, url, work,
};
use crate::stores::PATIENCE;
use crate::stores::fixtures::Site;
use futures::FutureExt as _;
use leasehold::store_move::{Counts, Progress};
use leasehold_core::partition::PartitionConfig;
use std::panic::{AssertUnwindSafe, resume_unwind};
use tokio::io::{AsyncBufReadExt as _, BufReader};

type Point = fn(Progress) -> bool;

const COPYING: Point = |at| matches!(at, Progress::Copying(counts) if counts.executions > 0 && counts.partitions < 256);
const RETIRED: Point = |at| at == Progress::Retired;

#[tokio::test(flavor = "multi_thread")]
async fn an_interrupted_move_can_be_finished_or_abandoned() {
    both_stores_stay_closed_until_the_move_is_abandoned().await;
    at_full_size(vec![
        a_partition_of_many_pages_resumes_in_the_middle_of_its_log().boxed_local(),
        a_move_that_is_killed_again_and_again_finishes().boxed_local(),
        an_abandoned_source_works_and_its_stale_copy_is_never_used().boxed_local(),
        a_retired_source_enables_only_its_own_target().boxed_local(),
        a_run_that_is_abandoned_or_overtaken_cannot_enable_its_target().boxed_local(),
    ])
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_move_resumes_from_each_phase() {
    at_full_size(vec![
        a_move_from_sqlite_to_postgres_resumes_from_each_phase().boxed_local(),
        a_move_from_postgres_to_valkey_resumes_from_each_phase().boxed_local(),
        a_move_from_valkey_to_sqlite_resumes_from_each_phase().boxed_local(),
    ])
    .await;
}

async fn both_stores_stay_closed_until_the_move_is_abandoned() {
    let source = filled(Site::sqlite(), RELEASED);
    let target = Site::sqlite();
    interrupt(&source, &target, |at| at == Progress::Created).await;
    fails(&source.configured(), &["serve"], "is being moved").await;

    source.configured().done(&["migrate", "--abandon"]).await;
    source.configured().done(&["migrate"]).await;
    fails(&target.configured(), &["serve"], "unfinished copy").await;
}

/// Ends a move at a point, without giving it a chance to clean up.
async fn interrupt(source: &Site, target: &Site, point: Point) {
    let source = open(source).await;
    let target = open(target).await;
    let stop = |at| {
        if point(at) {
            resume_unwind(Box::new(()));
        }
    };
    let ended = AssertUnwindSafe(run(&*source, &*target, stop)).catch_unwind().await;
    assert!(ended.unwrap_err().is::<()>());
    source.close().await;
    target.close().await;
}

/// Checks that neither this program nor the last release serves a store.
async fn assert_closed(site: &Site, reason: &str) {
    site.configured().with("LOG__FILTER", "off").refused(&[reason]).await;

    let older = std::env::var("LEASEHOLD_TEST_OLDER_PROGRAM").expect("the path of the last release's server");
    let mut serve = tokio::process::Command::new(older);
    serve.arg("serve").env_clear().envs(site.configured().variables).current_dir("/").kill_on_drop(true);
    let output = tokio::time::timeout(PATIENCE, serve.output()).await.unwrap().unwrap();
    let error = String::from_utf8_lossy(&output.stderr);
    // A move also upgrades its source, so the last release may name the format instead.
    let is_refused = [reason, "newer version", "does not admit this one"].iter().any(|cause| error.contains(cause));
    assert!(output.status.code() == Some(1) && is_refused, "{error}");
}

/// Checks the target against the responses that the fixture has recorded for the source.
async fn assert_moved(source: &Site, target: &Site) {
    assert_eq!(identity_and_log(target).await, identity_and_log(source).await);
    assert_closed(source, "was moved to").await;
    source.check(RELEASED, target.serve_with_keys().await).await;
}

async fn interrupt_each_phase(source: Site, new_target: fn() -> Site) {
    let frozen = Some("is being moved");
    let points: [(Point, Option<&str>, bool); 7] = [
        (|at| at == Progress::Checked, None, false),
        (|at| at == Progress::Frozen, frozen, false),
        (|at| at == Progress::Created, frozen, true),
        (COPYING, frozen, true),
        (|at| matches!(at, Progress::Verifying(_)), frozen, true),
        (|at| at == Progress::Verified, frozen, true),
        (RETIRED, Some("was moved to"), true),
    ];
    let mut results = Vec::new();
    for (point, source_error, target_exists) in points {
        source.restore(RELEASED);
        let target = new_target();
        interrupt(&source, &target, point).await;
        if let Some(reason) = source_error {
            assert_closed(&source, reason).await;
        }
        if target_exists {
            assert_closed(&target, "unfinished copy of Ann's \\ old").await;
        }

        results.push(move_to(&source, &target).await.split_once(" events to ").unwrap().0.to_owned());
        assert!(move_to(&source, &target).await.contains("already moved"));

        // The fixture's check takes longer than all the rest, so it runs only on the copy that two runs have written.
        if point(Progress::Copying(Counts { executions: 1, ..Counts::default() })) {
            assert_moved(&source, &target).await;
        } else {
            assert_eq!(identity_and_log(&target).await, identity_and_log(&source).await);
            assert_closed(&source, "was moved to").await;
            target.configured().done(&["migrate"]).await;
        }
    }
    assert!(results.iter().all(|counts| *counts == results[0]), "{results:?}");
}

async fn a_move_from_sqlite_to_postgres_resumes_from_each_phase() {
    interrupt_each_phase(Site::sqlite(), Site::postgres).await;
}

async fn a_move_from_postgres_to_valkey_resumes_from_each_phase() {
    interrupt_each_phase(Site::postgres(), Site::valkey).await;
}

async fn a_move_from_valkey_to_sqlite_resumes_from_each_phase() {
    interrupt_each_phase(Site::valkey(), Site::sqlite).await;
}

async fn a_partition_of_many_pages_resumes_in_the_middle_of_its_log() {
    let sites = [Site::sqlite(), Site::postgres(), Site::valkey(), Site::sqlite()];
    // The log is longer than a chunk, so a commit ends inside it.
    work::add(&sites[0], 2200).await;
    for [source, target] in sites.array_windows() {
        interrupt(source, target, |at| matches!(at, Progress::Copying(counts) if (100..2200).contains(&counts.events)))
            .await;
        move_to(source, target).await;
    }

    let [first, .., last] = &sites;
    assert_same_rows(first, last).await;
    assert_eq!(identity_and_log(last).await, identity_and_log(first).await);
}

async fn a_move_that_is_killed_again_and_again_finishes() {
    let pairs: [[fn() -> Site; 2]; 3] =
        [[Site::sqlite, Site::cluster], [Site::cluster, Site::postgres], [Site::postgres, Site::sqlite]];
    for [source, target] in pairs {
        let source = filled(source(), RELEASED);
        let target = target();
        for phase in ["checked", "closed", "prepared", "copying", "verifying", "verified", "retired"] {
            let mut child = source.configured().command(&["migrate", "--to", &url(&target)]).spawn().unwrap();
            let mut lines = BufReader::new(child.stderr.take().unwrap()).lines();
            while let Some(line) = lines.next_line().await.unwrap().filter(|line| !line.starts_with(phase)) {
                assert!(!line.starts_with("error"), "{line}");
            }
            child.kill().await.unwrap();
        }

        move_to(&source, &target).await;
        assert_moved(&source, &target).await;
    }
}

async fn an_abandoned_source_works_and_its_stale_copy_is_never_used() {
    for source in [Site::sqlite, Site::postgres, Site::valkey] {
        let source = filled(source(), RELEASED);
        let target = Site::sqlite();
        interrupt(&source, &target, |at| at == Progress::Verified).await;

        fails(&target.configured(), &["migrate", "--abandon"], "unfinished copy").await;
        source.configured().done(&["migrate", "--abandon"]).await;
        fails(&source.configured(), &["migrate", "--to", &url(&target)], "from another move").await;
        assert_closed(&target, "unfinished copy").await;
        source.check(RELEASED, source.serve_with_keys().await).await;
    }
}

async fn a_retired_source_enables_only_its_own_target() {
    let source = filled(Site::sqlite(), RELEASED);
    let [earlier, target, empty] = [Site::sqlite(), Site::sqlite(), Site::sqlite()];
    interrupt(&source, &earlier, COPYING).await;
    interrupt(&source, &target, RETIRED).await;

    fails(&source.configured(), &["migrate", "--abandon"], "is retired").await;
    for other in [&earlier, &empty] {
        fails(&source.configured(), &["migrate", "--to", &url(other)], "is retired").await;
    }
    fails(&earlier.configured(), &["migrate", "--to", &url(&empty)], "unfinished copy").await;

    move_to(&source, &target).await;
    assert_moved(&source, &target).await;
}

async fn a_run_that_is_abandoned_or_overtaken_cannot_enable_its_target() {
    for source in [Site::postgres, Site::valkey] {
        let source = source();
        let other = Site::sqlite();
        for args in [&["migrate", "--abandon"][..], &["migrate", "--to", &url(&other)]] {
            source.restore(RELEASED);
            let target = Site::sqlite();
            let target = open(&target).await;
            let overtake = |at| {
                if at == Progress::Verified {
                    meanwhile(source.configured().done(args));
                }
            };

            let error = run(&*open(&source).await, &*target, overtake).await.unwrap_err();
            assert!(error.to_string().contains("taken over or abandoned"), "{error}");
            assert!(target.prepare(&PartitionConfig::default()).await.is_err());
        }
    }
}
