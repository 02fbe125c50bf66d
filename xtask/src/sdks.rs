//! `cargo xtask sdks`: the checks of the Python and TypeScript SDKs, and the scenarios with all drivers.
//!
//! It uses the debug programs that `cargo xtask test` has built. The two languages are checked side by side.

use std::ffi::OsString;
use std::io::{Write, stdout};
use std::panic::resume_unwind;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::{env, fs, thread};

use leasehold_services::{POSTGRES_VARIABLE, Postgres, PostgresConfig};
use tempfile::NamedTempFile;

use crate::dist::conda;
use crate::failure::{During, Failure, Outcome};
use crate::steps::{self, OnFailure, Step, seconds, timed};
use crate::workspace::{Workspace, execute, show};

const USAGE: &str = "sdks [--programs FOLDER] [python | typescript | scenarios [ARGS...]]";

/// Naming a test beside the programs keeps the features of the tests' build, so nothing is compiled again.
const BUILD: &str = "build --workspace --bin leasehold --bin sdks --test rust";

/// Commands that fail unless the machine's Python and Node are fit.
const PROBES: [[&str; 3]; 2] = [
    ["python3", "-c", "import ensurepip, sys; assert sys.version_info >= (3, 11)"],
    ["node", "-e", "process.exit(process.features.require_module ? 0 : 1)"],
];

/// The programs that stand in for them.
const FETCHED: [&str; 3] = ["python=3.11", "pip", "nodejs>=20.19,<21"];

/// The folder of a language, and the commands that run in it, in order.
type Lane<'a> = (&'a str, &'a [&'a str]);

const PYTHON: Lane = (
    "sdks/python",
    &[
        "ruff check .",
        "ruff format --check .",
        "mypy --strict",
        "pytest -q",
        "../../examples/check.sh python",
        "ruff check --no-cache ../../deploy/packages/proofs",
        "python ../../deploy/packages/proofs/readme.py",
    ],
);

const TYPESCRIPT: Lane =
    ("sdks/typescript", &["npm run lint", "npm run typecheck", "npm test", "../../examples/check.sh typescript"]);

/// Installs the tools, and runs all checks or one part of them.
pub fn run(workspace: &Workspace, args: &[String]) -> Outcome {
    let words: Vec<_> = args.iter().map(String::as_str).collect();
    let (programs, part) = match words.as_slice() {
        ["--programs", folder, part @ ..] => (Some(fs::canonicalize(folder).during(folder)?), part),
        part => (None, part),
    };
    let (lanes, scenarios): (&[Lane], _) = match part {
        [] => (&[PYTHON, TYPESCRIPT], Some(part)),
        ["python"] => (&[PYTHON], None),
        ["typescript"] => (&[TYPESCRIPT], None),
        ["scenarios", args @ ..] => (&[], Some(args)),
        _ => return Err(Failure::usage(USAGE)),
    };
    let tools = Tools::locate(workspace, programs.clone().unwrap_or_else(|| workspace.target().join("debug")))?;
    let mut steps = Vec::new();
    if programs.is_none() {
        steps.push(Step::new("build", || execute(&mut workspace.cargo(&BUILD.split(' ').collect::<Vec<_>>()))));
    }
    steps.push(Step::new("install", || both(|| tools.install_python(), || tools.install_typescript())));
    if !lanes.is_empty() {
        steps.push(Step::new("linters, tests and examples", || tools.check(lanes)));
    }
    if let Some(args) = scenarios {
        let mut runner = tools.command("", "sdks");
        steps.push(Step::new("scenarios", move || execute(runner.args(args))));
    }
    steps::run("sdks", steps, OnFailure::GoOn)
}

/// Runs two jobs side by side.
fn both(one: impl FnOnce() -> Outcome + Send, other: impl FnOnce() -> Outcome) -> Outcome {
    thread::scope(|scope| {
        let one = scope.spawn(one);
        let other = other();
        one.join().unwrap_or_else(|panic| resume_unwind(panic)).and(other)
    })
}

/// The places of all that the checks start.
struct Tools {
    root: PathBuf,
    venv: PathBuf,
    server: PathBuf,
    /// The virtual environment, the built programs, any fetched ones, and then the machine's.
    path: OsString,
}

impl Tools {
    /// Fetches Python and Node unless the machine's are fit.
    fn locate(workspace: &Workspace, programs: PathBuf) -> Outcome<Self> {
        let venv = workspace.tools().join("sdks");
        let mut path = vec![venv.join("bin"), programs.clone()];
        let passes = |[program, args @ ..]: &[&str; 3]| {
            Command::new(program).args(args).output().is_ok_and(|output| output.status.success())
        };
        if !PROBES.iter().all(passes) {
            path.push(conda::install(workspace, "languages", &FETCHED)?.join("bin"));
        }
        path.extend(env::split_paths(&env::var_os("PATH").unwrap_or_default()));
        let path = env::join_paths(path).during("PATH")?;
        Ok(Self { root: workspace.root().to_owned(), venv, server: programs.join("leasehold"), path })
    }

    /// Returns a command in a folder of the repository. No word of the line may hold a space.
    fn command(&self, folder: &str, line: &str) -> Command {
        let (folder, mut words) = (self.root.join(folder), line.split(' '));
        let program = words.next().unwrap_or_default();
        let mut command = Command::new(if program.contains('/') { folder.join(program) } else { program.into() });
        command.args(words).current_dir(folder).stdin(Stdio::null());
        command.env("PATH", &self.path).env("LEASEHOLD_BINARY", &self.server);
        // A developer's own server must get no test's work.
        command.env_remove("LEASEHOLD_URL").env_remove("LEASEHOLD_TOKEN").env_remove("LEASEHOLD_CA_FILE");
        command
    }

    /// Installs unless an earlier run has done so from the same files and in the same place.
    fn once(&self, marker: &Path, sources: [&str; 2], install: impl FnOnce() -> Outcome) -> Outcome {
        let mut wanted = marker.display().to_string();
        for source in sources {
            wanted += &fs::read_to_string(self.root.join(source)).during(source)?;
        }
        if fs::read_to_string(marker).is_ok_and(|installed| installed == wanted) {
            return Ok(());
        }
        install()?;
        fs::write(marker, wanted).during(marker.display())
    }

    fn install_python(&self) -> Outcome {
        let sources = ["sdks/python/requirements-dev.txt", "sdks/python/pyproject.toml"];
        self.once(&self.venv.join("installed"), sources, || {
            if self.venv.exists() {
                fs::remove_dir_all(&self.venv).during(self.venv.display())?;
            }
            shown(self.command("", "python3 -m venv").arg(&self.venv))?;
            let pip = |args| format!("pip install --quiet --disable-pip-version-check --no-deps {args}");
            // Compiling all of Django and mypy takes longer than the parts that are imported.
            shown(&mut self.command(PYTHON.0, &pip("--no-compile -r requirements-dev.txt")))?;
            shown(&mut self.command(PYTHON.0, &pip("--no-build-isolation -e .")))
        })
    }

    fn install_typescript(&self) -> Outcome {
        let sources = ["sdks/typescript/package-lock.json", "sdks/typescript/package.json"];
        // Node finds packages only beside the sources.
        self.once(&self.root.join(TYPESCRIPT.0).join("node_modules/.installed"), sources, || {
            shown(&mut self.command(TYPESCRIPT.0, "npm ci --ignore-scripts --no-audit --no-fund"))
        })?;
        shown(&mut self.command(TYPESCRIPT.0, "npm run build"))
    }

    /// Runs every command of the lanes, also after a failure.
    fn check(&self, lanes: &[Lane]) -> Outcome {
        let postgres = Postgres::start(&PostgresConfig::default()).during("PostgreSQL")?;
        let url = postgres.url();
        let follow = |lane: Option<&Lane>| {
            let Some((folder, lines)) = lane else { return Ok(()) };
            let outcomes: Vec<_> =
                lines.iter().map(|line| shown(self.command(folder, line).env(POSTGRES_VARIABLE, &url))).collect();
            outcomes.into_iter().collect()
        };
        both(|| follow(lanes.first()), || follow(lanes.get(1)))
    }
}

/// Runs a command, and then prints its time and all its output in one piece.
fn shown(command: &mut Command) -> Outcome {
    let line = show(command);
    let (ran, took) = timed(|| {
        let output = NamedTempFile::new()?;
        let status = command.stdout(output.as_file().try_clone()?).stderr(output.as_file().try_clone()?).status()?;
        fs::read(output).map(|text| (status, text))
    });
    let (status, text) = ran.during(&line)?;
    let head = format!("-- {line}: {} in {}\n", if status.success() { "ok" } else { "FAILED" }, seconds(took));
    stdout().write_all(&[head.as_bytes(), &text].concat()).during("printing")?;
    if status.success() { Ok(()) } else { Err(Failure::new(format!("`{line}` failed: {status}"))) }
}
