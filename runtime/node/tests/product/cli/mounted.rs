//! The command line against an embedded node that is mounted under a path prefix.

use crate::cli::{command, run};
use crate::embed::http_api::{Application, TOKEN};
use leasehold::Node;

#[tokio::test(flavor = "multi_thread")]
async fn commands_reach_a_mounted_node() {
    let folder = tempfile::tempdir().unwrap();
    let node = Node::builder().sqlite(folder.path().join("work.db")).open().await.unwrap();
    node.worker("greeter").on("greet", || async { "hello".to_owned() }).start().await.unwrap();
    let app = Application::start(&node).await;
    let cli = async |token: &str, line: &str| {
        let mut command = command(&line.split(' ').collect::<Vec<_>>());
        command.env("LEASEHOLD_URL", &app.url).env("LEASEHOLD_TOKEN", token).current_dir(folder.path());
        run(command).await
    };

    let submitted = cli(TOKEN, "submit greet --json").await.json();
    let id = submitted["execution_id"].as_str().unwrap();
    cli(TOKEN, &format!("tail {id}")).await.says(0, "");
    assert_eq!(cli(TOKEN, &format!("inspect {id} --json")).await.json()["execution"]["public_state"], "completed");
    cli(TOKEN, "backup copy.db").await.says(0, "");
    assert!(leasehold_sqlite::is_backup(&folder.path().join("copy.db")));

    let viewer = cli(TOKEN, "api-key create support --role viewer").await.data;
    assert_eq!(cli(viewer.trim(), "whoami --json").await.json()["name"], "support");
    cli(viewer.trim(), "submit greet").await.says(1, "scope_missing");
    node.shutdown().await;
}
