//! Typed tasks over HTTP.

use super::{PATIENCE, Rig};
use crate::engine::typed::{GREET, greet};
use leasehold_sdk::{Data, RemoteClient};
use tokio_util::sync::CancellationToken;

#[tokio::test]
async fn a_remote_worker_and_a_remote_client_share_a_definition() {
    let rig = Rig::start().await;
    let lacks_data = rig.worker().task(GREET, async |name: String, _: Data<u16>| name);
    let error = lacks_data.run(CancellationToken::new()).await.unwrap_err();
    assert!(error.to_string().contains("Data<u16>"), "{error}");

    let stop = CancellationToken::new();
    let worker = tokio::spawn(rig.worker().task(GREET, greet).run(stop.clone()));
    let client = RemoteClient::new(&rig.url, None).unwrap();
    let call = async |name: &str| client.submit_task(GREET, &name.into()).await.unwrap().result(PATIENCE).await;
    assert_eq!(call("Ann").await.unwrap(), "Hello, Ann");
    assert!(call("").await.unwrap_err().to_string().ends_with("ended as failed: the name is empty"));

    stop.cancel();
    worker.await.unwrap().unwrap();
}
