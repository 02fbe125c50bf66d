//! `follow_execution`: the frames of all attempts and then the result, from any cursor.

use crate::case::Case;
use crate::frames::append;
use futures::{StreamExt, TryStreamExt};
use leasehold_contract::{CompleteExecution, FollowExecution, FollowFeed, FollowItem, Followed};
use leasehold_tests::harness::act;

const POLICY: &str = r#"{"stream_policy":{"retention_maxlen":2},
    "retry_policy":{"max_retries":2,"backoff":{"type":"fixed","delay_ms":500}}}"#;

fn line(followed: &Followed) -> String {
    match &followed.item {
        FollowItem::Frame(frame) => format!("{}{}", frame.payload, if frame.fenced { " fenced" } else { "" }),
        FollowItem::Skipped { count } => format!("skipped {count}"),
        FollowItem::Closed { attempt_index, reason, fenced } => format!("{attempt_index} {reason} {fenced}"),
        FollowItem::Ended(end) => format!("{} {}", end.public_state, end.result.as_ref().map_or(0, String::len)),
        other => panic!("{other:?}"),
    }
}

/// Takes a step while the follower waits, and expects its items.
async fn sees<T>(case: &Case, feed: &mut FollowFeed, lines: &[&str], step: impl Future<Output = T>) -> T {
    let items = feed.take(lines.len()).map(|item| line(&item.unwrap())).collect::<Vec<_>>();
    let (seen, outcome) = tokio::join!(items, async {
        case.settle().await;
        step.await
    });
    assert_eq!(seen, lines);
    outcome
}

pub async fn a_follower_crosses_attempts_and_resumes_without_a_gap(case: &mut Case) {
    let id = case.created_under(POLICY).await;
    let mut args = FollowExecution::new(id);
    let mut feed = case.engine.follow_execution(args.clone()).await.unwrap();
    let lost = case.lease(id).await;
    sees(case, &mut feed, &["a"], append(case, &lost, ["a"])).await.unwrap();
    sees(case, &mut feed, &["0 lease_expired true"], case.lapse(lost)).await;
    let failing = case.reclaim_lost(id).await;
    sees(case, &mut feed, &["skipped 1", "c", "d"], append(case, &failing, ["b", "c", "d"])).await.unwrap();
    let failure = case.engine.fail_execution(act::failure(&failing.execution));
    sees(case, &mut feed, &["1 attempt_failure false"], failure).await.unwrap();
    case.advance(500);
    case.promote(id).await;
    let last = case.lease(id).await;
    let completion =
        CompleteExecution { result_payload: Some(vec![b'r'; 300].into()), ..act::completion(&last.execution) };
    sees(case, &mut feed, &["completed 300"], case.engine.complete_execution(completion)).await.unwrap();
    assert_eq!(feed.next().await, None);

    case.kill().await;
    let rest = async |args| case.engine.follow_execution(args).await.unwrap().try_collect::<Vec<_>>().await.unwrap();
    let all = rest(args.clone()).await;
    let expected = ["a fenced", "0 reclaimed true", "skipped 1", "c", "d", "1 attempt_failure false", "completed 300"];
    assert_eq!(all.iter().map(line).collect::<Vec<_>>(), expected);
    for seen in 1..=all.len() {
        args.cursor = Some(all[seen - 1].cursor.clone());
        assert_eq!(rest(args.clone()).await, all[seen..]);
    }
    for cursor in ["0-0", "4:0-0", "0:1-2", "0:9999999999999-1"] {
        args.cursor = Some(cursor.to_owned());
        case.code(case.engine.follow_execution(args.clone()).await, "invalid_input");
    }
    case.code(case.engine.follow_execution(FollowExecution::new(case.id())).await, "execution_not_found");
}

crate::suite::cases! {
    codes [execution_not_found invalid_input]
    a_follower_crosses_attempts_and_resumes_without_a_gap
}
