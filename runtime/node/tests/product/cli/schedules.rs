//! `leasehold schedule`, and budgets that reset by a calendar.

use crate::cli::Server;
use serde_json::json;

#[tokio::test(flavor = "multi_thread")]
async fn a_schedule_is_set_shown_paused_triggered_backfilled_and_deleted() {
    let server = Server::start().await;
    let run = async |line: &str| server.run(&line.split('|').collect::<Vec<_>>()).await;
    let set = r#"schedule|set|digest|mail|--cron|30 2 * * *|--time-zone|asia/tokyo|--payload|{"to":7}|--overlap|Queue"#;
    for outcome in ["created", "unchanged"] {
        let shown = run(set).await.data;
        assert!(shown.contains(outcome) && shown.contains("30 2 * * * in Asia/Tokyo"), "{shown}");
        assert_eq!(shown.matches(" 17:30:00Z").count(), 5, "{shown}");
    }
    run("schedule|set|digest|mail|--cron|cron(0 12 * * ? *)").await.says(1, "first five fields");
    run("schedule|set|digest|mail").await.says(2, "--cron");
    assert!(run("schedule|pause|digest").await.data.contains("paused"));
    let id = run("schedule|trigger|digest").await.data;
    assert_eq!(server.state(id.trim()).await, "waiting");
    let range = ["schedule", "backfill", "digest", "--from", "2020-01-01T00:00Z", "--until", "2020-01-04T00:00Z"];
    assert_eq!(server.json(&range).await["created"], 3);
    let shown = run("schedule|show|digest").await.data;
    for part in ["queue", r#"{"to":7}"#, "2020-01-03 17:30:00Z (Sat 2020-01-04 02:30:00 JST)", id.trim(), "waiting"] {
        assert!(shown.contains(part), "{part}: {shown}");
    }
    assert!(run("schedule|resume|digest").await.data.contains("active"));
    assert!(run("schedule|list").await.data.contains("digest"));
    run("schedule|show|digest|--namespace|shop").await.says(1, "shop has no schedule digest");
    assert_eq!(run("schedule|delete|digest").await.data.trim(), "deleted");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_declares_the_same_set_however_it_is_saved() {
    let (server, folder) = (Server::start().await, tempfile::tempdir().unwrap());
    let path = folder.path().join("billing.json");
    let apply = async |bytes: &[u8]| {
        std::fs::write(&path, bytes).unwrap();
        server.run(&["schedule", "apply", path.to_str().unwrap()]).await
    };
    let plain =
        r#"{"owner":"billing","schedules":[{"name":"a","cron":"@daily","execution":{"kind":"k","payload":[1,2]}}]}"#;
    assert!(apply(plain.as_bytes()).await.data.contains("billing:a"));
    let saved = format!("\u{feff}// Billing\r\n{}", plain.replace(',', ",\r\n\t").replace("}]}", "},]}"));
    let saved: Vec<u8> = saved.encode_utf16().flat_map(u16::to_le_bytes).collect();
    assert!(apply(&saved).await.data.contains("unchanged"));
    apply(plain.replace("\"cron\"", "\n\"corn\"").as_bytes()).await.says(1, "corn");
    apply(b"").await.says(1, "`owner` and `schedules`");
    assert!(apply(br#"{"owner": "billing", "schedules": []}"#).await.data.contains("retired"));
    apply(plain.as_bytes()).await.says(1, "to roll back");
    apply(plain.replace("billing", "billing ").as_bytes())
        .await
        .says(0, "warning: 'billing :a' has leading or trailing white space");
}

#[tokio::test(flavor = "multi_thread")]
async fn set_show_list_and_the_doctor_print_a_warning() {
    const WARNING: &str = "a runs when either the day or the weekday";
    let server = Server::start().await;
    for line in ["schedule|set|a|mail|--cron|0 6 1-7 * */7|--replace-unclaimed", "schedule|show|a", "schedule|list"] {
        server.run(&line.split('|').collect::<Vec<_>>()).await.says(0, WARNING);
    }
    assert_eq!(server.json(&["schedule", "show", "a"]).await["schedule"]["replace_unclaimed"], true);
    let found = server.run(&["doctor", "--json"]).await.data;
    assert!(found.contains(WARNING), "{found}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_budget_takes_a_cron_text_and_a_zone() {
    const ID: &str = "6f1b2c3d-4e5f-4a6b-8c7d-9e0f1a2b3c4d";
    let server = Server::start().await;
    server.json(&["budget", "create", "--budget", ID, "--reset-cron", "@monthly"]).await;
    let status = server.json(&["budget", "update", ID, "--reset-time-zone", "Asia/Tokyo"]).await;
    assert_eq!([&status["reset_cron"], &status["reset_time_zone"]], [&json!("@monthly"), &json!("Asia/Tokyo")]);
}
