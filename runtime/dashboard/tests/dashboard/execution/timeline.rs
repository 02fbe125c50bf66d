//! Reads the timeline.

use super::{Run, path, rows, size};
use crate::site::Site;
use leasehold_core::backoff::FailureClass;
use leasehold_core::state::PublicState;
use serde_json::{Value, json};
use std::time::Duration;

fn spawn(name: &str, lane: &str) -> Value {
    json!({"kind": "spawn", "name": name, "child": {"execution_kind": "label.void", "lane_id": lane}})
}

#[tokio::test]
async fn tries_stand_below_their_attempt_and_a_long_sleep_is_folded() {
    let site = Site::new().await;
    let policy = r#"{"max_retries": 3, "backoff": {"type": "fixed", "delay_ms": 1000}}"#;
    let id = site.submit(site.client.submit("refund", "{}").lane("work").policy_json(policy)).await;
    let mut run = Run::claim(&site, "work", id).await;
    site.advance(Duration::from_millis(84));
    run.write(json!([{"kind": "result", "name": "load", "value": {"cents": 7}, "took_ms": 84}])).await;
    site.advance(Duration::from_millis(300));
    let busy =
        json!({"kind": "error", "name": "pay", "reason": "busy", "category": "Gate", "took_ms": 300, "sleep_ms": 50});
    run.write(json!([busy])).await;
    run.fail("the disk is full", FailureClass::Transient).await;
    site.advance(Duration::from_secs(1));
    site.until(id, PublicState::Waiting).await;
    let mut run = Run::claim(&site, "work", id).await;
    let nap = json!({"kind": "sleep", "name": "cool-off", "sleep_ms": 4 * 86_400_000});
    run.append(json!([{"kind": "result", "name": "pay", "value": 1}, nap]), Some(1)).await;
    site.advance(Duration::from_hours(72));

    let root = site.root().await;
    let page = root.get(&path(id)).await;
    let expected = [
        "Attempt 1 on pay-1 384 ms",
        "load 84 ms",
        "pay try 1 · 50 ms backoff 300 ms",
        "Gate: busy",
        "The attempt ended: transient: the disk is full",
        "Attempt 2 on pay-1 3 d",
        "pay try 2 –",
        "cool-off sleep · 1 d left 3 d",
    ];
    assert_eq!(rows(&page), expected);
    page.says("long waits are shortened").says("1 of 3 used");
    assert_eq!([page.text(".title .pill"), page.text("#why h2")], ["Sleeping until 18 Nov 22:13"; 2]);
    let load: f64 = page.attrs(".trace .fill", "width")[0].trim_end_matches('%').parse().unwrap();
    assert!(load > 5.0, "84 ms take {load} % beside three days");

    let chosen = root.get(page.link("load").trim_end_matches("#panel")).await;
    assert_eq!(chosen.all(".trace .chosen"), ["load 84 ms"]);
    let panel = chosen.text("#chosen");
    assert!(panel.contains("in attempt 1") && panel.contains("\"cents\" : 7") && !panel.contains("Replay"), "{panel}");
}

#[tokio::test]
async fn a_failed_step_in_a_child_is_found_from_its_parent() {
    let site = Site::new().await;
    let mut run = Run::new(&site, "refund").await;
    let id = run.id;
    let spawns: Vec<_> = (1..=7).map(|n| spawn(&format!("void/{n}"), &format!("lane-{n}"))).collect();
    let children = run.append(spawns.into(), Some(7)).await;
    for (n, child) in children.iter().enumerate().skip(3) {
        let mut run = Run::claim(&site, &format!("lane-{}", n + 1), *child).await;
        if n == 5 {
            run.write(
                json!([{"kind": "error", "name": "call-carrier", "reason": "no such parcel", "category": "Gone"}]),
            )
            .await;
            run.write(json!([{"kind": "forget", "names": ["call-carrier"]}])).await;
            run.fail("a step failed", FailureClass::Permanent).await;
        } else {
            run.complete("1").await;
        }
    }

    let root = site.root().await;
    let page = root.get(&path(id)).await;
    assert_eq!(page.text(".title .pill"), "Waiting for 3 children");
    let closed = ["void 7 children · 1 failed · 3 open 0 ms", "6 label.void 0 ms", "permanent: a step failed"];
    assert_eq!(rows(&page)[1..], closed);

    let open =
        |page: &crate::site::Seen, name: &str| page.attrs(&format!("[aria-label='Expand {name}']"), "href").remove(0);
    let group = root.get(&open(&page, "void")).await;
    assert_eq!(group.all(".in2 .label a"), ["6", "1", "2", "3", "4", "5", "7"]);
    let child = root.get(&open(&group, "void/6")).await;
    assert_eq!(rows(&child)[3..5], ["call-carrier try 1 –", "Gone: no such parcel"]);
    assert!(child.select(".forgotten").is_empty(), "the step that has ended a run is not dimmed");
    let chosen = root.get(child.link("call-carrier").trim_end_matches("#panel")).await;
    assert_eq!(chosen.text("#chosen pre"), "Gone: no such parcel");

    let own = root.get(&child.attrs("[aria-label='Page of void/6']", "href")[0]).await;
    assert_eq!(own.text("#crumbs"), "Executions / refund / label.void");
    assert!(own.link("Show its parent").ends_with(&id.plain()));
    assert!(!own.page().contains("Replay…"), "only its parent's replay runs a child again");
}

#[tokio::test]
async fn a_replay_from_a_step_waits_for_the_undos_and_lists_what_runs_again() {
    let site = Site::new().await;
    let mut run = Run::new(&site, "order").await;
    let (id, result) = (run.id, |name: &str| json!({"kind": "result", "name": name, "value": 1, "took_ms": 0}));
    let mut charge = result("charge");
    charge["undo"] = json!({"execution_kind": "refund", "lane_id": "undo"});
    run.write(json!([result("load"), charge, result("pack"), result("ship")])).await;
    run.fail("no", FailureClass::Permanent).await;
    let (root, chosen) = (site.root().await, format!("{}?row=3", path(id)));
    let undo = site.claim("undo").await;
    let page = root.get(&chosen).await;
    assert!(!page.says("you can replay it once").page().contains("Replay…") && !page.page().contains("from here"));
    assert_eq!(page.all(".forgotten"), ["charge undone 0 ms"]);
    assert_eq!(rows(&page)[6..], ["Undos 1 undo · 1 open 0 ms", "charge refund 0 ms"]);

    leasehold_contract::Leases::complete(&site.engine, &undo, None).await.unwrap();
    crate::site::eventually("it has unwound", async || {
        site.advance(Duration::from_secs(1));
        root.get(&chosen).await.page().contains("Replay from here…")
    })
    .await;
    let question = root.get(&root.get(&chosen).await.link("Replay from here")).await;
    assert_eq!(question.all(".again li"), ["charge", "pack", "ship"]);
    question
        .says("3 steps will run again. 1 stored step will not.")
        .says(&format!("leasehold replay {} --from=pack", id.plain()));
    let after = root.confirm(&question, &[]).await;
    assert_eq!(after.all(".forgotten .label a"), ["charge", "pack", "ship"]);
    assert!(!matches!(site.state(id).await, PublicState::Failed));
}

#[tokio::test]
async fn ten_thousand_steps_open_with_at_most_two_hundred_rows() {
    let (site, steps) = (Site::new().await, size(10_000, 40_000));
    let mut run = Run::new(&site, "import").await;
    // Half of them have names of their own, and the others fold into one row.
    let entry = |n: usize| match n {
        _ if n == steps - 9 => {
            json!({"kind": "error", "name": format!("page/{n}"), "reason": "torn", "category": "Bad"})
        }
        _ if n >= steps / 2 => json!({"kind": "result", "name": format!("page/{n}"), "value": n}),
        _ => json!({"kind": "result", "name": format!("step-{n}"), "value": n}),
    };
    for start in (0..steps).step_by(250) {
        run.write((start..start + 250).map(entry).collect()).await;
    }
    let root = site.root().await;
    let first = root.get(&path(run.id)).await;
    assert_eq!(rows(&first).len(), 200);
    let last = root.get(&first.link("Next failure")).await;
    assert!(rows(&last).len() <= 200);
    last.says("steps · 1 failed").says("Bad: torn");
    let opened = root.get(&last.attrs("[aria-label='Expand page']", "href")[0]).await;
    assert_eq!(rows(&opened).len(), 200);
    assert_eq!(opened.all(".in2 .label a")[0], (steps - 9).to_string());
    if steps > 30_000 {
        root.get(&first.link("Earlier entries"))
            .await
            .says("Showing journal entries 1 to 30,000 of 40,000")
            .says("step-0");
    }

    run.write(json!([{"kind": "error", "name": "page/late", "reason": "later", "category": "Bad"}])).await;
    root.get(&(path(run.id) + "?page=999")).await.says("steps · 2 failed");
}
