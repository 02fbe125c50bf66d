//! Help, completions and man pages.

use crate::cli::{command, run};

#[tokio::test(flavor = "multi_thread")]
async fn the_first_page_of_help_has_twelve_commands_and_names_the_way_to_the_others() {
    let short = run(command(&["--help"])).await.data;
    let listed = short.split("\n\n").find(|part| part.starts_with("Everyday")).unwrap();
    assert!(listed.lines().count() == 13 && listed.contains("  inspect ") && listed.contains("  cancel "), "{short}");
    assert!(short.contains("`leasehold --help --all`") && !short.contains("  cluster "), "{short}");
    for words in [["--help", "--all"], ["--all", "-h"], ["help", "--all"]] {
        assert!(run(command(&words)).await.data.contains("  cluster "), "{words:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_full_help_leaves_out_the_lesser_commands_which_keep_their_own_help() {
    let full = run(command(&["--help", "--all"])).await.data;
    for word in ["signal", "seed-key", "expire-suspension"] {
        assert!(!full.contains(&format!("\n  {word} ")), "{word}: {full}");
        assert!(run(command(&[word, "--help"])).await.data.contains(&format!("Usage: leasehold {word}")), "{word}");
    }

    // `explain` suggests these.
    for word in ["steps", "describe-lane", "waitpoints", "resume", "promote", "release-hold", "send", "tasks"] {
        assert!(full.contains(&format!("\n  {word} ")), "{word}: {full}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn completions_and_man_pages_have_the_shared_options_and_no_secret() {
    let folder = tempfile::tempdir().unwrap();
    let with_token = |args: &[&str]| {
        let mut command = command(args);
        command.env("LEASEHOLD_TOKEN", "'hunter2'");
        run(command)
    };
    let script = with_token(&["completions", "Fish"]).await.data;
    with_token(&["man", folder.path().to_str().unwrap()]).await.says(0, "");
    let page = std::fs::read_to_string(folder.path().join("leasehold-cancel.1")).unwrap();
    for text in [script, page] {
        assert!(text.contains("stdin") && text.contains("profile") && !text.contains("hunter2"));
    }
    assert!(folder.path().join("leasehold-api-key-create.1").exists());
}
