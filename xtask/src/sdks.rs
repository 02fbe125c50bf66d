//! `cargo xtask sdks`: the checks of the Python and TypeScript SDKs, and the scenarios, the matrix and the programs.
//!
//! It uses the debug programs that `cargo xtask test --all` has built. The two languages are checked side by side.

use std::panic::resume_unwind;
use std::{fs, thread};

use leasehold_services::{POSTGRES_VARIABLE, Postgres, PostgresConfig};

use crate::dist::conda;
use crate::docs;
use crate::failure::{During, Failure, Outcome};
use crate::languages::{self, Tools, shown};
use crate::steps::{self, OnFailure, Step};
use crate::workspace::{Workspace, execute};

const USAGE: &str = "sdks [--programs FOLDER] [python | typescript | interop | django | s3 | \
                     scenarios [ARGS...] | matrix [ARGS...] | programs [ARGS...]]";

/// The folder of a language, and the commands that run in it, in order.
type Lane<'a> = (&'a str, &'a [&'a str]);

const PYTHON: Lane = (
    languages::PYTHON,
    &[
        "ruff check .",
        "ruff format --check .",
        "mypy --strict",
        "pytest -q",
        "../../examples/check.sh python",
        "ruff check --no-cache ../../deploy/packages/proofs ../../deploy/checks",
        "python ../../deploy/packages/proofs/readme.py",
    ],
);

const TYPESCRIPT: Lane =
    (languages::TYPESCRIPT, &["npm run lint", "npm run typecheck", "npm test", "../../examples/check.sh typescript"]);

/// The TypeScript SDK with Jest, three ORMs and all twins of the Vercel AI SDK.
///
/// It takes minutes, so it runs only by name.
const INTEROP: Lane = ("sdks/typescript/interop", &["npm ci --ignore-scripts --no-audit --no-fund", "npm test"]);

/// The slow checks of the Python SDK's adapters for agents. They run with [`INTEROP`].
const AGENTS: Lane = (languages::PYTHON, &["interop/check.sh"]);

/// The scripts of `bench peers`. They are checked with the tools of the SDKs, and without the peers.
const PEERS: Lane = (
    "tests/bench/peers",
    &[
        "../../../sdks/typescript/node_modules/.bin/eslint --config ../../../sdks/typescript/eslint.config.js .",
        "../../../sdks/typescript/node_modules/.bin/prettier --config ../../../sdks/typescript/package.json --check .",
        "../../../sdks/typescript/node_modules/.bin/tsc",
        "ruff check --no-cache .",
        "ruff format --no-cache --check .",
        "mypy --strict --ignore-missing-imports --allow-untyped-decorators --cache-dir ../../../sdks/python/.mypy_cache .",
    ],
);

/// The scripts of `bench requests`.
const REQUESTS: Lane = ("tests/bench/requests", PEERS.1);

/// The scripts of `cargo xtask docs`. Their checks need none of the generators.
const SITE: Lane = (
    docs::FOLDER,
    &[
        "ruff check --no-cache .",
        "ruff format --no-cache --check .",
        "mypy --strict --cache-dir ../../target/tmp/mypy-site .",
        "python -B -m unittest --quiet",
    ],
);

/// The provider and the judge of the twins. The tests of each SDK play their rows.
const TWINS: Lane = (
    "tests/agents",
    &[
        "ruff check --no-cache .",
        "ruff format --no-cache --check .",
        "mypy --strict --cache-dir ../../target/tmp/mypy-twins .",
    ],
);

/// Installs the tools, and runs all checks or one part of them.
pub fn run(workspace: &Workspace, args: &[String]) -> Outcome {
    let words: Vec<_> = args.iter().map(String::as_str).collect();
    let (programs, part) = match words.as_slice() {
        ["--programs", folder, part @ ..] => (Some(fs::canonicalize(folder).during(folder)?), part),
        part => (None, part),
    };
    let (lanes, scenarios): (&[Lane], _) = match part {
        [] => (&[PYTHON, TYPESCRIPT, PEERS, REQUESTS, SITE, TWINS], Some(part)),
        ["python"] => (&[PYTHON, SITE, TWINS], None),
        ["typescript"] => (&[TYPESCRIPT, PEERS, REQUESTS], None),
        ["interop"] => (&[INTEROP, AGENTS], None),
        ["matrix" | "programs", ..] | ["django" | "s3"] => (&[], None),
        ["scenarios", args @ ..] => (&[], Some(args)),
        _ => return Err(Failure::usage(USAGE)),
    };
    let tools = Tools::locate(workspace, programs.clone().unwrap_or_else(|| workspace.target().join("debug")))?;

    // A part that is named runs at its full size.
    let is_sample = part.is_empty();
    let mut steps = Vec::new();
    if programs.is_none() {
        steps.push(Step::new("build", || execute(&mut workspace.build("debug", "--bin leasehold --bin sdks"))));
    }
    steps.push(Step::new("install", || both(|| tools.install_python(), || tools.install_typescript())));
    if !lanes.is_empty() {
        steps.push(Step::new("linters, tests and examples", || check(&tools, lanes, is_sample)));
    }
    if part == ["django"] {
        steps.push(Step::new("django", || on_django_6(workspace, &tools)));
    }
    if part == ["s3"] {
        let mut tests = tools.command(languages::PYTHON, "pytest -q tests/nightly_s3.py");
        tests.env("LEASEHOLD_TEST_WEED", conda::install(workspace, "seaweedfs", &["seaweedfs=4.18"])?.join("bin/weed"));
        steps.push(Step::new("s3", move || execute(&mut tests)));
    }

    let runner = |line| {
        let mut command = tools.command("", line);
        command.args(is_sample.then_some("--sample"));
        command
    };
    if let Some(args) = scenarios {
        let mut runner = runner("sdks");
        steps.push(Step::new("scenarios", move || execute(runner.args(args))));
    }
    if let ["matrix", args @ ..] | args @ [] = part {
        let mut runner = runner(if is_sample { "sdks matrix --driver rust" } else { "sdks matrix" });
        steps.push(Step::new("matrix", move || execute(runner.args(args))));
    }
    if let ["programs", args @ ..] = part {
        let mut runner = runner("sdks programs");
        steps.push(Step::new("programs", move || execute(runner.args(args))));
    }
    steps::run("sdks", steps, OnFailure::GoOn)
}

/// Fetches the tools of both languages ahead of the checks.
pub fn install(workspace: &Workspace) -> Outcome {
    let tools = Tools::locate(workspace, workspace.target().join("debug"))?;
    tools.install_python()?;
    tools.install_node_modules(languages::TYPESCRIPT)
}

/// Runs the tests of Django on Django 6, which needs a newer Python than the other checks.
fn on_django_6(workspace: &Workspace, tools: &Tools) -> Outcome {
    let python = conda::install(workspace, "django", &["python=3.12"])?.join("bin/python");
    let postgres = Postgres::start(&PostgresConfig::default()).during("PostgreSQL")?;
    execute(tools.command(languages::PYTHON, "interop/django.sh").arg(python).env(POSTGRES_VARIABLE, postgres.url()))
}

/// Runs two jobs side by side.
fn both(one: impl FnOnce() -> Outcome + Send, other: impl FnOnce() -> Outcome) -> Outcome {
    thread::scope(|scope| {
        let one = scope.spawn(one);
        let other = other();
        one.join().unwrap_or_else(|panic| resume_unwind(panic)).and(other)
    })
}

/// Runs every command of the lanes, also after a failure. The first lane runs beside the others.
fn check(tools: &Tools, lanes: &[Lane], is_sample: bool) -> Outcome {
    let postgres = Postgres::start(&PostgresConfig::default()).during("PostgreSQL")?;
    let mut variables = vec![(POSTGRES_VARIABLE, postgres.url())];
    variables.extend(is_sample.then(|| ("LEASEHOLD_TEST_SAMPLE", "1".to_owned())));
    let follow = |lanes: &[Lane]| {
        let commands = lanes.iter().flat_map(|(folder, lines)| lines.iter().map(|line| tools.command(folder, line)));
        let outcomes: Vec<_> = commands.map(|mut command| shown(command.envs(variables.clone()))).collect();
        outcomes.into_iter().collect()
    };
    let (first, others) = lanes.split_at(1);
    both(|| follow(first), || follow(others))
}
