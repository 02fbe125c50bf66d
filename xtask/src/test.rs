//! `cargo xtask test`: the tests that need only Rust and a C compiler, or with `--all` all tests of CI.
//!
//! Each command of cargo selects the whole workspace. All get the same features that way, so nothing is built twice.

mod schedule;
mod without_anyhow;

use std::process::Command;

use leasehold_services::FORBID_VARIABLE;

use crate::failure::{Failure, Outcome};
use crate::workspace::{Workspace, execute, quietly};
use crate::{browser, budgets, ci, conformance, sdks, services, tools};
use schedule::{Phase, STAGE_FLAG};

/// The targets of the quick run.
pub const QUICK_TARGETS: &str = "--bin sim --bin proofs --test rules --test sdk --test product";

/// The targets of `--all`. CI lints what it builds, so these are all that exist.
pub const ALL_TARGETS: &str = "--bins --tests --examples";

/// The test programs of the quick run, with the tests that it leaves to `--all` or to the nightly run.
/// Those need a server or a tool, or are among the slowest.
const RULES: Program = (
    "rules",
    &[
        "all_small_graphs_come_to_what_the_interpreter_says",
        "every_command_reply_and_error_arrives_unchanged",
        "seeded_texts_agree_with_a_calendar",
        "a_failed_undo_beyond_the_list",
        "supervision::whichever_call_of_",
        "a_thousand_moves_leave_no_actor",
        "a_cascade_over_ten_thousand_members",
        "ten_thousand_callers_are_held",
        "the_queue_of_one_caller_has_a_bound",
        "the_reads_of_a_search_do_not_grow",
        "the_events_of_an_execution_are_found_in_a_long_log",
        "no_claim_passes_more_than_400_older_tasks",
        "deleting_10_of_20_000_keys",
    ],
);
const SDK: Program = ("sdk", &["on_postgres"]);
const PRODUCT: Program = (
    "product",
    &[
        "stores::",
        "blocking::live_actors_respond_",
        "each_alert_fires",
        "the_commands_of_the_page_on_access",
        "an_open_demo_serves_a_shop",
        "the_whole_workload_runs_over_http",
    ],
);

type Program = (&'static str, &'static [&'static str]);

/// Patterns for the longest tests, which only `cargo xtask nightly slow-tests` runs.
const NIGHTLY: &[&str] = &[
    "all_small_graphs_come_to_what_the_interpreter_says",
    "supervision::whichever_call_of_",
    "a_thousand_moves_leave_no_actor",
    "a_cascade_over_ten_thousand_members",
    "a_thousand_executions_are_done_once",
    "a_store_that_does_not_deviate_is_not_reported",
    "a_fixture_of_this_program_opens_whole",
    "the_worker_runs_on_types_generated_from_the_document",
    "with_many_subscriptions_to_a_peer",
    "the_queue_of_one_caller_has_a_bound",
    "the_reads_of_a_search_do_not_grow",
    "the_events_of_an_execution_are_found_in_a_long_log",
    "ten_thousand_callers_are_held",
    "seeded_texts_agree_with_a_calendar",
    "no_claim_passes_more_than_400_older_tasks",
    "deleting_10_of_20_000_keys",
    "a_failed_undo_beyond_the_list",
    "a_tree_of_depth_five_ends",
    "a_tree_that_is_cancelled_midway",
    "a_snapshot_that_is_held_for_100_000_commits",
    "no_page_reads_more_beside_ten_times",
    "large_arguments_and_replies_arrive_whole",
    "an_open_demo_serves_a_shop",
    "the_whole_workload_runs_over_http",
    "stores::deep::(postgres|valkey)_",
    "stores::upgrade::(redis|cluster)::",
    "every_row_survives_a_move",
    "a_live_actor_continues_after_a_move",
    "a_wal_archiver_needs_the_grant",
    "stores::rooms::",
];

/// The HTTP tests that need a process of their own, because they start workers or capture the log.
const HTTP_ISOLATED: [&str; 2] = ["docs::worker::", "rotate_waitpoint_hmac_secret_all::"];

const QUICK: [Phase; 2] = [
    Phase { foreground: &["build"], background: &[], niceness: 0 },
    Phase { foreground: &["rust-sdk", "binary", "kill", "rules"], background: &["sim"], niceness: 15 },
];

const ALL: [Phase; 3] = [
    Phase { foreground: &["build-programs"], background: &["install"], niceness: 0 },
    // A build locks its folder, so the stages beside it must not call cargo.
    Phase {
        foreground: &[
            "kill",
            "further-kills",
            "orders",
            "wallets",
            "players",
            "restore",
            "killed-postgres",
            "stalled-postgres",
            "cluster",
            "sdks",
            "browser",
            // The simulations use one core, so they come while the build can still use the other.
            "sim",
            "sim-handlers",
            "sim-actors",
            "sim-live",
            "sim-capacity",
        ],
        // These use the time in which the fault tests and the SDKs' tests wait.
        background: &["sources", "build-all"],
        niceness: 15,
    },
    Phase {
        foreground: &["rust-sdk", "binary", "http", "further-tests", "differential", "conformance"],
        // The tests of the rules run on injected time.
        background: &["rules", "doc-tests", "budgets", "without-anyhow"],
        niceness: 15,
    },
];

const LEFT_OUT: &str = "\
Left out: PostgreSQL, Valkey, Redis and clusters of processes; conformance; each store's own tests and upgrades; the suites
of HTTP, access and the dashboard; unit and doc tests; the Python and TypeScript SDKs; the browser; more seeds and kills;
slower tests of the rules and the demo. `cargo xtask test --all` runs those too, and fetches what they need.";

/// Runs the quick stages, all stages, or the named ones.
pub fn run(workspace: &Workspace, args: &[String]) -> Outcome {
    let words: Vec<_> = args.iter().map(String::as_str).collect();
    let known: Vec<_> = ALL.iter().flat_map(|phase| [phase.foreground, phase.background].concat()).collect();
    match words[..] {
        [] => schedule::run(&QUICK).map(|()| println!("\n{LEFT_OUT}")),
        ["--all"] => schedule::run(&ALL),
        ["--all", ref names @ ..] if names.iter().all(|name| known.contains(name)) => {
            let build = Phase { foreground: &["build-all"], background: &["install"], niceness: 0 };
            schedule::run(&[build, Phase { foreground: names, background: &[], niceness: 0 }])
        }
        [STAGE_FLAG, name] => stage(workspace, name),
        _ => Err(Failure::usage(&format!("test [--all [STAGE...]]; stages: {}", known.join(", ")))),
    }
}

fn stage(workspace: &Workspace, name: &str) -> Outcome {
    let run = |line: &str| quietly(&mut program(workspace, line)?);
    let run_without_servers = |line: &str| quietly(program(workspace, line)?.env(FORBID_VARIABLE, "1"));
    let built = ["--programs".to_owned(), workspace.target().join("debug").display().to_string()];
    match name {
        "build" => execute(&mut workspace.build("debug", QUICK_TARGETS)),
        "rules" => quick_tests(workspace, RULES),
        "rust-sdk" => quick_tests(workspace, SDK),
        "binary" => quick_tests(workspace, PRODUCT),
        "sim" => run_without_servers("sim --seeds 10"),
        "kill" => run_without_servers("proofs kills --from 0 --rounds 1"),

        "build-programs" => execute(&mut workspace.build("debug", "--bins --example dashboard --example rooms")),
        "build-all" => execute(&mut workspace.build("debug", ALL_TARGETS)),
        "install" => install(workspace),
        "sources" => ci::check_sources(workspace),
        "budgets" => budgets::run(workspace, &[]),
        "without-anyhow" => without_anyhow::check(workspace),
        "http" => http_tests(workspace),
        "further-tests" => further_tests(workspace),
        "conformance" => conformance::run_sample(workspace),
        "differential" => {
            workspace.services().start()?;
            run("differential --programs 4 --targets sqlite,postgres,valkey_cluster")
        }
        "doc-tests" => quietly(&mut workspace.cargo(&["test", "--workspace", "--quiet", "--doc"])),
        "sim-handlers" => run("sim --handlers --seeds 8"),
        "sim-capacity" => run("sim --capacity --seeds 7"),
        "sim-actors" => run("sim --actors --seeds 10"),
        "sim-live" => run("sim --live --seeds 10"),
        "further-kills" => run("proofs kills --from 1 --rounds 2"),
        "orders" => run("proofs orders --backend sqlite --orders 48 --kills 3"),
        "restore" => run("proofs failovers --only restore --orders 8 --lag-ms 0 --partitions 16"),
        "wallets" => run("proofs wallets --backend sqlite --wallets 20 --transfers 200 --faults 4 --partitions 16"),
        "players" => run("proofs players --backend postgres --only store-restart,kill,deploy"),
        "killed-postgres" => run("proofs faults --rounds 1 --seed 0 --only store-killed-on-postgres"),
        "stalled-postgres" => run("proofs faults --overload --only reads-over-a-stall"),
        // One store at a time, because nine unoptimised nodes can starve each other past the limit for a takeover.
        "cluster" => ["postgres", "redis", "valkey-cluster"].iter().try_for_each(|store| {
            run(&format!("proofs cluster --backend {store} --minutes 0 --partitions 16 --lease-ms 3000 --rate 10"))
        }),
        "sdks" => sdks::run(workspace, &built),
        "browser" => browser::run(workspace, &built),
        _ => Err(Failure::new(format!("no stage is named `{name}`"))),
    }
}

/// Fetches what the machine lacks. It mostly waits for the network, so it runs beside the build.
fn install(workspace: &Workspace) -> Outcome {
    tools::NEXTEST.install_if_missing(workspace)?;
    tools::DENY.install_if_missing(workspace)?;
    services::install()?;
    sdks::install(workspace)?;
    browser::install()
}

fn quick_tests(workspace: &Workspace, (program, skipped): Program) -> Outcome {
    let mut tests = workspace.cargo(&["test", "--workspace", "--quiet", "--test", program, "--"]);
    quietly(tests.args(skipped.iter().map(|part| format!("--skip={part}"))).env(FORBID_VARIABLE, "1"))
}

/// Runs the HTTP server's tests in one process, because each process builds the OpenAPI document that they check.
///
/// Cargo cannot select one package's unit tests without changing the features, so this starts their program itself.
fn http_tests(workspace: &Workspace) -> Outcome {
    let built = budgets::artifacts(workspace, ALL_TARGETS)?;
    let mut units = built.iter().filter(|unit| unit["target"]["name"] == "leasehold_http");
    let program = units.find_map(|unit| unit["executable"].as_str());

    let mut tests = Command::new(program.ok_or_else(|| Failure::new("the build has no tests of leasehold-http"))?);
    workspace.settle(&mut tests);
    tests.arg("--quiet").args(HTTP_ISOLATED.map(|part| format!("--skip={part}")));
    quietly(tests.current_dir(workspace.root().join("runtime/http")))
}

/// Runs the tests that no other stage runs.
fn further_tests(workspace: &Workspace) -> Outcome {
    let quick = [RULES, SDK, PRODUCT].map(|(program, skipped)| {
        let skipped = skipped.iter().map(|part| format!(" - test(~{part})"));
        format!("(binary(={program}){})", skipped.collect::<Vec<_>>().concat())
    });
    let http = format!("(binary_id(=leasehold-http) - test(/{}/))", HTTP_ISOLATED.join("|"));
    nextest(workspace, &format!("not (binary(=conformance) + {http} + {} + {})", quick.join(" + "), nightly_filter()))
}

/// Runs the tests that `--all` leaves out.
pub fn slow_tests(workspace: &Workspace, _: &[String]) -> Outcome {
    tools::NEXTEST.install_if_missing(workspace)?;
    nextest(workspace, &nightly_filter())
}

fn nightly_filter() -> String {
    format!("test(/{}/)", NIGHTLY.join("|"))
}

fn nextest(workspace: &Workspace, filterset: &str) -> Outcome {
    workspace.services().start()?;
    execute(&mut workspace.cargo(&["nextest", "run", "--workspace", "-E", filterset]))
}

fn program(workspace: &Workspace, line: &str) -> Outcome<Command> {
    let words: Vec<_> = line.split(' ').collect();
    workspace.binary("debug", words[0], &words[1..])
}
