//! Every node serves keys, the signing secret and the audit.

use super::Cluster;
use leasehold_contract::{AuditCall, CreateApiKey, Keystore, ListAudit, RevokeApiKey, Role, Upkeep};

#[tokio::test]
async fn each_node_sees_a_key_at_once_with_one_read_and_all_share_one_secret() {
    let cluster = Cluster::of(3).await;
    let engines = [0, 1, 2].map(|node| cluster.engine(node));
    let secrets = futures::future::try_join_all(engines.iter().map(Keystore::signing_secret)).await.unwrap();
    assert!(secrets.iter().all(|secret| *secret == secrets[0]));
    for (number, engine) in engines.iter().enumerate() {
        let new = engine.create_api_key(CreateApiKey::new("ci", Role::Worker)).await.unwrap();
        let (other, id) = (&cluster.nodes[(number + 1) % 3], new.key.key_id);
        let before = other.backend.reads();
        let key = other.engine.load_api_key(id).await.unwrap().unwrap();
        assert_eq!((key.verify(&new.secret.digest(), engine.now()), other.backend.reads() - before), (Some(0), 1));
        engine.revoke_api_key(RevokeApiKey::new("ci")).await.unwrap();
        assert_eq!(other.engine.load_api_key(id).await, Ok(None));

        let call = AuditCall::new("ci", "login");
        engine.end_audit(engine.begin_audit(&call).await.unwrap(), &call, "ok").await;
        let newest = other.engine.list_audit(ListAudit::default()).await.unwrap().items.remove(0);
        assert_eq!((newest.audit_id.0, newest.outcome.as_deref()), (number as u64 + 1, Some("ok")));
    }
}
