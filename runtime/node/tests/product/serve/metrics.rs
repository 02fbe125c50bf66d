//! `/metrics` and `leasehold stats` of the binary.

use crate::cli::http::HttpClient;
use crate::serve::{Running, serve};
use leasehold_services::Kind;

#[tokio::test]
async fn metrics_need_the_token_and_have_every_series_of_the_alerts() {
    let dir = tempfile::tempdir().unwrap();
    let mut command = serve(dir.path());
    command.env("LEASEHOLD_HTTP__TOKEN", "secret").env("LEASEHOLD_METRICS__NAMESPACES", "n");
    let server = Running::start(command, Some("secret")).await;
    server.assert_states(&[server.submit().await.unwrap()], "waiting").await;
    HttpClient::new(server.client.url(), None).unwrap().get("/metrics").await.unwrap_err();

    let text = String::from_utf8(server.client.get("/metrics").await.unwrap().bytes.clone()).unwrap();
    for sample in [
        r#"executions_created_total{lane="l",kind="k",namespace="n"} 1"#,
        r#"http_request_seconds_count{route="/metrics",status="401"} 1"#,
        r#"http_request_seconds_count{route="/v1/executions/{execution_id}/state",status="200"} 1"#,
    ] {
        assert!(text.contains(sample), "{sample}: {text}");
    }
    let alerts = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/monitoring/alerts.yml");
    for rest in std::fs::read_to_string(alerts).unwrap().split("leasehold_").skip(1) {
        let series = rest.split([')', '[', ' ', '!']).next().unwrap();
        let series = series.trim_end_matches("{result").trim_end_matches("{reason");
        // A finding has its series only while it stands. The tests of the overview read those.
        if let Some(name) = ["findings", "commit_losses"].into_iter().find(|name| series.starts_with(name)) {
            assert!(text.contains(&format!("# TYPE leasehold_{name} gauge")), "{text}");
            continue;
        }
        let of_a_cluster = ["held_callers", "takeovers_total", "link_up"].contains(&series);
        assert_eq!(text.contains(&format!("\nleasehold_{series}")), !of_a_cluster, "{series}");
    }

    let (succeeded, shown) = server.run(dir.path(), &["stats", "--token", "secret"]).await;
    let cells: Vec<_> = shown.lines().nth(1).unwrap().split_whitespace().collect();
    assert!(succeeded && cells[0] == "l" && cells[2..] == ["1", "0", "0", "0", "1", "0", "0"], "{shown}");
}

#[test]
fn each_alert_fires_in_its_case_and_in_no_other() {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/monitoring");
    let read = |name| std::fs::read_to_string(format!("{folder}/{name}")).unwrap();
    let cases = read("alerts.test.yml");
    for name in read("alerts.yml").lines().filter_map(|line| line.trim().strip_prefix("- alert: ")) {
        assert!(cases.contains(&format!("alertname=\"{name}\"")), "{name} has no case");
    }
    let programs = Kind::Promtool.programs().unwrap();
    let mut promtool = std::process::Command::new(programs.folder.join("promtool"));
    promtool.envs(programs.variables()).current_dir(folder).args(["test", "rules", "alerts.test.yml"]);
    let output = promtool.output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&[output.stdout, output.stderr].concat()));
}
