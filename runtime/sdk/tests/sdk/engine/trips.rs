//! Counts the store's round trips with and without each path that only saves a read.
//! `docs/design/storage.md#saved-reads` lists the counts.

use crate::engine::mistakes::args;
use crate::engine::rig::Rig;
use leasehold_contract::{SuspendOutcome, Suspension};
use leasehold_core::handle::HandleKind;
use leasehold_core::ids::ExecutionId;
use leasehold_memory::CommitFault;
use leasehold_sdk::{Context, Issued, PayloadBytes, Submission, TaskInfo};

/// Returns the reads and the commits that `work` causes.
async fn trips<T>(rig: &Rig, work: impl Future<Output = T>) -> (u64, u64) {
    rig.settle().await;
    // The plan counts each commit that takes one of these harmless faults.
    (0..100).for_each(|_| rig.faults.next_commit(CommitFault::DelayBefore(0)));
    let count = || (rig.backend.reads(), rig.faults.injected().values().sum::<u64>());
    let before = count();
    Box::pin(work).await;
    rig.settle().await;
    (count().0 - before.0, count().1 - before.1)
}

/// Starts a worker, and loads the lane in every partition.
async fn warm(rig: Rig) -> Rig {
    rig.worker().on("echo", |payload: PayloadBytes| async move { payload.0 }).start().await.unwrap();
    for partition in 0..4 {
        run(&rig, rig.client.submit("echo", "").execution_id(new_id(&rig, partition))).await;
    }
    rig
}

fn new_id(rig: &Rig, partition: u16) -> ExecutionId {
    ExecutionId::from_parts(partition, rig.engine.env().entropy.uuid())
}

/// Counts the trips from a submission to its result, which is read after the end.
async fn run(rig: &Rig, submission: Submission) -> (u64, u64) {
    trips(rig, async {
        let id = submission.await.unwrap().execution_id;
        rig.settle().await;
        assert!(rig.outcome(id).await.is_success());
    })
    .await
}

#[tokio::test]
async fn a_generated_id_and_a_small_result_each_save_a_read() {
    let rig = warm(Rig::start().await).await;
    let both = run(&rig, rig.client.submit("echo", vec![0; 256])).await;
    let given_id = run(&rig, rig.client.submit("echo", "").execution_id(new_id(&rig, 0))).await;
    let large_result = run(&rig, rig.client.submit("echo", vec![0; 257])).await;
    assert_eq!([both, given_id, large_result], [(1, 2), (2, 2), (2, 2)]);
}

#[tokio::test]
async fn a_partition_that_began_empty_does_not_look_up_a_new_key() {
    let rig = warm(Rig::start().await).await;
    let first_owner = run(&rig, rig.client.submit("echo", "").idempotency_key("a")).await;
    let rig = warm(rig.restarted().await).await;
    let later_owner = run(&rig, rig.client.submit("echo", "").idempotency_key("b")).await;
    assert_eq!([first_owner, later_owner], [(1, 2), (2, 2)]);
}

#[tokio::test]
async fn a_resumed_handler_reads_nothing_unless_its_signals_are_large() {
    let rig = Rig::start().await;
    let (desk, mut letters) = tokio::sync::mpsc::unbounded_channel();
    // The handler takes no steps, so that the trips of a journal do not count.
    let handler = move |TaskInfo(task): TaskInfo, Context(context): Context| {
        let desk = desk.clone();
        async move {
            let execution_id = context.execution_id();
            if task.claimed.kind != HandleKind::Resumed {
                let suspended = context.suspend_anew(args(&context, execution_id.uuid().as_u128())).await.unwrap();
                let SuspendOutcome::Suspended { details, .. } = suspended else { panic!("{suspended:?}") };
                let waitpoint_id = details.primary.waitpoint_id;
                let token = details.primary.waitpoint_token;
                desk.send(Issued { execution_id, waitpoint_id, waitpoint_key: "k".to_owned(), token }).unwrap();
                return String::new();
            }

            let last = match task.suspension.as_deref() {
                Some(last) => last.clone(),
                None => context.engine().read_suspension(execution_id).await.unwrap().unwrap(),
            };
            last.signals[0].signal.payload.as_ref().unwrap().len().to_string()
        }
    };
    rig.worker().on("wait", handler).start().await.unwrap();
    let mut counts = Vec::new();
    for bytes in [10, 1000, 64 << 10] {
        let id = rig.client.submit("wait", "").await.unwrap().execution_id;
        let issued = letters.recv().await.unwrap();
        let resume = async { rig.client.signal(&issued, "go").payload(vec![0; bytes]).await.unwrap() };
        counts.push((trips(&rig, resume).await, trips(&rig, rig.engine.read_suspension(id)).await.0));
        assert_eq!(rig.outcome(id).await.result.unwrap(), bytes.to_string());
    }
    assert_eq!(counts, [((0, 2), 2), ((0, 2), 3), ((3, 2), 3)]);
}

#[tokio::test]
async fn edges_that_a_member_lists_itself_save_a_cold_cascade_two_reads() {
    let mut counts = Vec::new();
    for width in [3, 4, 5, 6] {
        let rig = Rig::start().await;
        let mut flow = rig.client.flow("fan").node("root", rig.client.submit("root", ""));
        for leaf in 0..width {
            flow = flow.node(format!("leaf-{leaf}"), rig.client.submit("leaf", "")).after(["root"]);
        }
        let root = flow.await.unwrap().members["root"];
        let rig = rig.restarted().await;
        counts.push(trips(&rig, async { rig.client.cancel(root, "stop").await.unwrap() }).await);
    }
    assert_eq!(counts, [(6, 1), (6, 1), (8, 1), (8, 1)]);
}
