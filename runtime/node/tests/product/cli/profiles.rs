//! Profiles, and several addresses of one server.

use crate::cli::{ROOT, Server, command, fed, nobody, run};

#[tokio::test(flavor = "multi_thread")]
async fn a_token_goes_only_to_its_own_address_and_a_protected_profile_needs_a_yes() {
    let (server, other) = (Server::with_token(ROOT).await, Server::with_token(ROOT).await);
    let (home, url, other_url) = (tempfile::tempdir().unwrap(), server.url(), other.url());
    let at_home = |line: &str| {
        let mut command = command(&line.split(' ').collect::<Vec<_>>());
        command.env("XDG_CONFIG_HOME", home.path()).current_dir(&home);
        command
    };
    let say = async |line: &str| run(at_home(line)).await;
    let add = format!("profile add prod --url {url} --protected");
    fed(at_home(&format!("{add} --token-stdin")), b"\xEF\xBB\xBFhunter2\r\n").await.says(0, "profile use prod");
    say(&add).await.says(1, "--replace");
    say("profile add bad --url localhost:1").await.says(1, "http://");
    say(&format!("profile add bare --url {other_url}")).await.says(0, "");
    say("profile use prdo").await.says(1, "known: bare, prod");
    say("profile use prod").await.says(0, "");
    let listed = say("profile list").await.data;
    assert!(listed.contains("*  prod") && !listed.contains(ROOT), "{listed}");
    #[cfg(unix)]
    {
        let file = home.path().join("leasehold/profiles.toml").metadata().unwrap();
        assert_eq!(std::os::unix::fs::PermissionsExt::mode(&file.permissions()) & 0o777, 0o600);
    }

    say("submit mail").await.says(1, "the profile prod is protected");
    say("mcp --allow-changes").await.says(1, "the profile prod is protected");
    say("mcp").await.says(0, "");
    assert_eq!(say("search -o ids").await.data, "");
    let id = say("submit mail --yes").await.data;
    assert_eq!(say("search --json").await.json()["items"].as_array().unwrap().len(), 1, "{id}");
    say("bulk cancel --kind mail --dry-run").await.says(0, "");

    say(&format!("search --url {other_url}")).await.says(1, "pass an API key or the server's token");
    let mut elsewhere = at_home("--profile bare search");
    elsewhere.envs([("LEASEHOLD_URL", url.as_str()), ("LEASEHOLD_TOKEN", ROOT)]);
    run(elsewhere).await.says(1, "pass an API key or the server's token");
    say(&format!("search --profile prod --url {other_url}")).await.says(2, "cannot be used together");
    say("search --profile=").await.says(1, "no profile is named");
    say("--profile prod migrate").await.says(2, "does not accept --profile");

    say("profile remove prod").await.says(0, "");
    let left = say("profile list --json").await.json();
    assert!(left["items"][0]["is_current"] == false && left["items"][1].is_null(), "{left}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dead_and_a_silent_address_are_passed_over() {
    let (server, (_port, dead)) = (Server::start().await, nobody());
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let mut submit = command(&["submit", "mail", "--json"]);
    submit.env("LEASEHOLD_URL", format!("{dead}, http://{}, {},", silent.local_addr().unwrap(), server.url()));
    run(submit).await.json();
    assert_eq!(server.all().await.len(), 1);
    let refused = run(command(&["stats", "--url", "http://ann:hunter,2@127.0.0.1:1"])).await;
    assert!(refused.code == Some(1) && !refused.notes.contains("hunter"), "{refused:?}");
}
