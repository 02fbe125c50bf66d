//! The subject of an approval.

use super::Rig;
use super::proxy::{PASS, listen};
use leasehold_contract::ListApprovals;
use leasehold_sdk::{HandlerError, RemoteWorker, Steps, Wait};
use tokio_util::sync::CancellationToken;

#[tokio::test]
async fn a_long_subject_is_shortened_and_a_refused_one_is_left_out() {
    async fn refund(steps: Steps) -> Result<(), HandlerError> {
        steps.wait("vote", Wait::approval().subject("refund ".repeat(1000))).await?;
        Ok(())
    }
    let refusal = "HTTP/1.1 400 Bad Request\r\ncontent-length: 0\r\nconnection: close\r\n\r\n";
    for (answer, due) in [(PASS, Some("refund")), (refusal, None)] {
        let rig = Rig::start().await;
        let ((url, _), mut events) = (listen(&rig, "/suspend HTTP", answer).await, rig.client.subscribe().unwrap());
        tokio::spawn(RemoteWorker::new(&url, None).unwrap().on("refund", refund).run(CancellationToken::new()));
        rig.suspended(&mut events, rig.client.submit("refund", "").await.unwrap().execution_id).await;
        let approvals = rig.client.approvals(ListApprovals::default()).await.unwrap();
        assert_eq!(approvals.items[0].subject.as_ref().map(|subject| &subject[..6]), due);
    }
}
