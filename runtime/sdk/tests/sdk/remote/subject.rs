//! The subject of an approval, and its votes.

use super::{PATIENCE, Rig};
use leasehold_contract::{ListApprovals, SignalOutcome};
use leasehold_sdk::{HandlerError, Json, RemoteClient, Steps, Wait};
use tokio_util::sync::CancellationToken;

#[tokio::test]
async fn a_long_subject_is_shortened() {
    async fn refund(steps: Steps) -> Result<(), HandlerError> {
        steps.wait("vote", Wait::approval().subject("refund ".repeat(1000))).await?;
        Ok(())
    }
    let rig = Rig::start().await;
    let mut events = rig.events().await;
    tokio::spawn(rig.worker().on("refund", refund).run(CancellationToken::new()));
    rig.suspended(&mut events, rig.client.submit("refund", "").await.unwrap().execution_id).await;
    let approvals = rig.client.approvals(ListApprovals::default()).await.unwrap();
    assert!(approvals.items[0].subject.as_ref().unwrap().starts_with("refund"));
}

#[tokio::test]
async fn both_clients_vote_in_any_lane_and_a_repeat_is_a_duplicate() {
    async fn refund(steps: Steps) -> Result<Json<(bool, String)>, HandlerError> {
        let vote = steps.wait("vote", Wait::approval()).await?;
        Ok(Json((vote.is_approved(), vote.signals[0].source_identity.clone())))
    }
    let rig = Rig::start().await;
    let (remote, mut events) = (RemoteClient::new(&rig.url, None).unwrap(), rig.events().await);
    tokio::spawn(rig.worker().lanes(["bank"]).on("refund", refund).run(CancellationToken::new()));
    let unclaimed = remote.submit("refund", "").await.unwrap().execution_id;
    assert_eq!(remote.approve(unclaimed, "vote", "ann").await.unwrap_err().code(), "waitpoint_not_found");
    for approves in [true, false] {
        let id = remote.submit("refund", "").lane("bank").await.unwrap().execution_id;
        rig.suspended(&mut events, id).await;
        let vote = async |by| {
            if approves { remote.approve(id, "vote", by).await } else { rig.client.reject(id, "vote", by).await }
        };
        vote("ann").await.unwrap();
        let seen: (bool, String) = remote.wait(id, PATIENCE).await.unwrap().json().unwrap();
        assert_eq!(seen, (approves, "ann".to_owned()));
        assert!(matches!(vote("ann").await, Ok(SignalOutcome::Duplicate { .. })));
        vote("ben").await.unwrap_err();
    }
}
