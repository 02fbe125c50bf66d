//! Start times.

use crate::cli::Server;

#[tokio::test(flavor = "multi_thread")]
async fn a_start_is_given_shown_moved_and_brought_forward() {
    let server = Server::start().await;
    let id = server.submit(&["mail", "--at", "2127-01-05T09:00+01:00"]).await;
    let shown = server.run(&["inspect", &id]).await.data;
    assert!(shown.contains("delayed") && shown.contains("2127-01-05 08:00:00.000Z"), "{shown}");
    assert_eq!(server.json(&["priority", &id, "5"]).await["priority"], 5);

    let now = || server.node.engine().env().time.now().0;
    let before = now();
    server.json(&["reschedule", &id, "--in", "1h30m"]).await;
    let due = server.json(&["inspect", &id]).await["execution"]["delay_until"].as_i64().unwrap();
    assert!((before - 1000..now() + 1000).contains(&(due - 5_400_000)), "{due}");

    server.run(&["promote", &id]).await.says(1, "add --now");
    server.json(&["promote", &id, "--now"]).await;
    assert_eq!(server.state(&id).await, "waiting");
    assert_eq!(server.state(&server.submit(&["mail", "--in", "10m"]).await).await, "delayed");
}
