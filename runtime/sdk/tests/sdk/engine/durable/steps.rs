//! Methods with steps: asks, undos, retries and misuse.

use super::{ACT, Done, FAILS, List, PUSH, REJECTS, failure, push};
use crate::engine::rig::Rig;
use futures::TryStreamExt;
use leasehold_sdk::{AskError, Client, Data, DurableActor, FollowItem, Frames, HandlerError, Me, Method, Steps, Wait};
use std::future::ready;
use std::time::Duration;

#[tokio::test]
async fn a_rejection_passes_through_asks_and_undoes_the_completed_ones() {
    async fn act(me: &mut Me<List>, item: i32, steps: Steps) -> Done {
        me.items.push(item);
        let other = List::at(format!("{item}'s"));
        steps.ask("first", other.clone(), PUSH, 5).undo(UNDO).await?;
        steps.ask("second", if item == 0 { me.address() } else { other }, PUSH, item).undo(UNDO).await?;
        Ok(())
    }
    const UNDO: Method<List, i32, usize> = Method::new("undo");
    let rig = Rig::start().await;
    let worker = rig.worker().pure_method(PUSH, push).pure_method(UNDO, |me, item| push(me, 100 + item));
    worker.method_with_steps(ACT, act).start().await.unwrap();
    for (item, due) in [(REJECTS, "unwanted"), (0, "deadlock")] {
        let asked = rig.until(rig.list("a").ask(ACT, item)).await;
        assert!(matches!(&asked, Err(AskError::Rejected { category, .. }) if category == due), "{asked:?}");
    }
    assert!(failure(rig.until(rig.list("a").ask(ACT, FAILS)).await).contains("down"));
    rig.until(rig.list("a").ask(ACT, 6)).await.unwrap();
    for item in [REJECTS, 0, FAILS] {
        assert_eq!(rig.items(&format!("{item}'s")).await, [5, 105]);
    }
    assert_eq!((rig.items("a").await, rig.items("6's").await), (vec![6], vec![5, 6]));
}

#[tokio::test]
async fn a_task_tells_once_and_reads_a_rejection() {
    async fn task(steps: Steps) -> Done {
        steps.tell("tell", List::at("a"), PUSH, 1);
        let failed = steps.ask("ask", List::at("a"), PUSH, REJECTS).no_undo().await.unwrap_err();
        assert!(failed.is_rejection());
        Err(failed.into())
    }
    let rig = Rig::start().await;
    rig.worker().pure_method(PUSH, push).on("task", task).start().await.unwrap();
    let id = rig.client.submit("task", "").await.unwrap().execution_id;
    rig.outcome(id).await;
    assert_eq!((rig.failures(id).await, rig.items("a").await), (vec![Some("unwanted".into())], vec![1]));
}

#[tokio::test]
async fn a_mistake_fails_its_message_with_the_line_and_the_remedy() {
    async fn act(me: &mut Me<List>, case: i32, steps: Steps) -> Done {
        let client = me.ctx::<Data<Client>>()?;
        let (own, other) = (client.durable(me.address()), client.durable(List::at("b")));
        match case {
            0 => {
                let changing = steps.run("body", |_| ready(push(me, 1)));
                changing.undo(|_| List::at("undone").message(PUSH, 1)).await?;
            }
            1 => drop(steps.wait("vote", Wait::approval()).await),
            2 => drop(steps.receive::<()>("answer", "answers").await),
            3 => return steps.restart(&()).await,
            4 => drop(steps.tell("tell", List::at("b"), PUSH, 1)),
            5 => drop(other.tell(PUSH, 1).await),
            6 => drop(steps.run("own", |_| own.ask(PUSH, 1)).await),
            _ => drop(steps.run("allowed", |_| other.ask(PUSH, case)).await?),
        }
        Ok(())
    }
    const HOLDING: Method<List, i32> = Method::new("holding").holds_key();
    let rig = Rig::start().await;
    let worker = rig.worker().data(rig.client.clone()).pure_method(PUSH, push).method_with_steps(ACT, act);
    worker.method_with_steps(HOLDING, act).start().await.unwrap();
    let remedies =
        ["assign it outside", "holds_key", "holds_key", "cannot restart", "Me::tell", "Me::tell", "directly"];
    for (case, remedy) in (0..).zip(remedies) {
        let told = failure(rig.at_once(rig.list("a").ask(ACT, case)).await);
        assert!(told.starts_with("actor_misused: runtime/sdk/tests/") && told.contains(remedy), "{case}: {told}");
    }
    let holding = rig.list("a").tell(HOLDING, 2).await.unwrap();
    rig.client.send(holding, "answers", &()).await.unwrap();
    rig.at_once(rig.list("a").ask(ACT, 7)).await.unwrap();
    assert_eq!([rig.items("a").await, rig.items("b").await, rig.items("undone").await], [vec![], vec![7], vec![1]]);
}

#[tokio::test]
async fn a_stream_marks_the_retry_of_a_step_that_has_failed_or_was_cut_off() {
    async fn say(me: &mut Me<List>, _: i32, steps: Steps) -> Done {
        let (frames, hangs) = (&me.ctx::<Frames>()?, *me.ctx::<Data<bool>>()?);
        let reply = steps.run("model", |step| async move {
            frames.send("word").await?;
            match step.retry_count() {
                0 => Err(HandlerError::transient("cut")),
                _ if hangs => std::future::pending().await,
                _ => Ok(()),
            }
        });
        Ok(reply.await?)
    }
    let rig = Rig::start().await;
    let first = rig.worker().data(true).method_with_steps(ACT, say).start().await.unwrap();
    let asked = rig.list("a").submit(ACT, 0).await.unwrap();
    rig.pass(Duration::from_secs(3)).await;
    rig.until(first.drain(Duration::ZERO)).await;
    rig.worker().data(false).method_with_steps(ACT, say).start().await.unwrap();
    let items: Vec<_> = rig.until(asked.follow().await.unwrap().try_collect()).await.unwrap();
    let frames = items.iter().filter_map(|item| if let FollowItem::Frame(frame) = item { Some(frame) } else { None });
    assert!(frames.clone().all(|frame| frame.correlation_id.as_deref() == Some("model")));
    let frames: Vec<_> = frames.map(|frame| (frame.frame_type == "step_retry", &*frame.payload)).collect();
    let (word, mark) = ((false, "word"), (true, r#"{"step":"model"}"#));
    assert_eq!(frames, [word, mark, word, mark, word]);
}
