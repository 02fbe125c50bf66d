//! Runs the commands of `docs/http.md` and `docs/workers.md` in order and compares their output.

use crate::ConnectionLimits;
use crate::testing::{Harness, listen};
use leasehold_services::Kind;
use std::collections::HashMap;
use tokio::process::Command;

/// Compares an output with the page's, in which `…` stands for any text.
fn fits(output: &str, shown: &str) -> bool {
    let Some((head, tail)) = shown.split_once('…') else { return output == shown };
    output
        .strip_prefix(head)
        .is_some_and(|rest| (0..=rest.len()).filter_map(|at| rest.get(at..)).any(|end| fits(end, tail)))
}

#[tokio::test]
async fn every_curl_command_prints_what_the_page_shows() {
    run_page(&super::page("http.md"), Harness::new().await).await;
}

#[tokio::test]
async fn a_task_runs_through_a_reservation_a_frame_a_step_and_a_wait_by_curl() {
    let api = Harness::new().await;
    api.seed().await;
    run_page(&super::page("workers.md"), api).await;
}

async fn run_page(page: &str, api: Harness) {
    let curl = Kind::Curl.programs().unwrap();
    let address = format!("localhost:{}", listen(api.router.clone(), ConnectionLimits::default()).await.port());
    let examples: Vec<_> = super::blocks(page, "console").flat_map(|block| block.split("\n$ ").skip(1)).collect();
    assert_eq!(examples.len(), page.matches("curl ").count());
    let mut variables = HashMap::from([("no_proxy", "*".to_owned())]);
    for example in examples {
        let (command, shown) = example.trim_end().rsplit_once('\n').unwrap();
        // Skips the user's .curlrc, and IPv6, where the port may be another program's.
        let command = command.replace("localhost:7420", &address).replacen("curl", "curl -q -4", 1);
        let ran =
            Command::new("sh").arg("-c").arg(&command).envs(curl.variables()).envs(&variables).output().await.unwrap();
        assert!(ran.status.success(), "{command}: {ran:?}");
        let output = String::from_utf8(ran.stdout).unwrap();
        assert!(fits(&output, shown), "{command}\nprints {output}\nnot    {shown}");
        let answer: serde_json::Value = serde_json::from_str(&output).unwrap();
        let id = answer["Created"]["id"].as_str().or(answer["tasks"][0]["id"].as_str());
        for (name, value) in [("ID", id), ("HANDLE", answer["tasks"][0]["handle"].as_str())] {
            variables.extend(value.map(|value| (name, value.to_owned())));
        }
    }
}
