//! Copies the peers' programs into a folder outside the workspace, and installs their packages there.

use super::figure::Language;
use super::roster::{Launch, Side};
use crate::BenchResult;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use tokio::process::Command;

const PACKAGES: &str = include_str!("../../peers/package.json");
const GRAPHILE_MANIFEST: &str = include_str!("../../peers/graphile/Cargo.toml");
const RUST_MANIFEST: &str = include_str!("../../peers/rust/Cargo.toml");
const ACTORS_MANIFEST: &str = include_str!("../../peers/actors/Cargo.toml");
const OLDER_PROGRAM: &str = include_str!("../../../older-program");
const REQUIREMENTS: &str = include_str!("../../peers/requirements.txt");
const TEMPORAL: &str = "temporalio-cli=1.7.0";
const REPOSITORY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");
const SDK: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../sdks/python");

/// The executables in Rust. Each path begins with the folder of its Cargo project.
pub(super) const JOBS: &str = "jobs/target/release/jobs";
pub(super) const GRAPHILE: &str = "graphile/target/release/graphile";
pub(super) const APALIS: &str = "rust/target/release/apalis";
pub(super) const RESTATE: &str = "rust/target/release/restate";
pub(super) const ACTORS: &str = "actors/target/release/local";
pub(super) const RACTOR_CLUSTER: &str = "actors/target/release/ractor-cluster";

const NODE: &str = "node_modules/.bin/node";
const PYTHON: &str = "venv/bin/python";
const OFFLINE: &str = "offline.sh";

/// Starts a script as the first process of new namespaces. All processes in them end with it.
const UNSHARE: &str = "/usr/bin/unshare --map-root-user --net --pid --kill-child -- /bin/sh";

const FILES: [(&str, &str); 38] = [
    ("package.json", PACKAGES),
    ("graphile/Cargo.toml", GRAPHILE_MANIFEST),
    ("graphile/src/main.rs", include_str!("../../peers/graphile/src/main.rs")),
    ("rust/Cargo.toml", RUST_MANIFEST),
    ("rust/src/measure.rs", include_str!("../../peers/rust/src/measure.rs")),
    ("rust/src/bin/apalis.rs", include_str!("../../peers/rust/src/bin/apalis.rs")),
    ("rust/src/bin/restate.rs", include_str!("../../peers/rust/src/bin/restate.rs")),
    ("jobs/Cargo.toml", include_str!("../../peers/jobs/Cargo.toml")),
    ("jobs/src/main.rs", include_str!("../../peers/jobs/src/main.rs")),
    ("actors/Cargo.toml", ACTORS_MANIFEST),
    ("actors/src/lib.rs", include_str!("../../peers/actors/src/lib.rs")),
    ("actors/src/loads.rs", include_str!("../../peers/actors/src/loads.rs")),
    ("actors/src/bin/ractor-cluster.rs", include_str!("../../peers/actors/src/bin/ractor-cluster.rs")),
    ("actors/src/bin/local/main.rs", include_str!("../../peers/actors/src/bin/local/main.rs")),
    ("actors/src/bin/local/bare_task.rs", include_str!("../../peers/actors/src/bin/local/bare_task.rs")),
    ("actors/src/bin/local/ours.rs", include_str!("../../peers/actors/src/bin/local/ours.rs")),
    ("actors/src/bin/local/ours_in_cluster.rs", include_str!("../../peers/actors/src/bin/local/ours_in_cluster.rs")),
    ("actors/src/bin/local/topic.rs", include_str!("../../peers/actors/src/bin/local/topic.rs")),
    ("actors/src/bin/local/with_actix.rs", include_str!("../../peers/actors/src/bin/local/with_actix.rs")),
    ("actors/src/bin/local/with_kameo.rs", include_str!("../../peers/actors/src/bin/local/with_kameo.rs")),
    ("actors/src/bin/local/with_ractor.rs", include_str!("../../peers/actors/src/bin/local/with_ractor.rs")),
    ("measure.js", include_str!("../../peers/measure.js")),
    ("measure.py", include_str!("../../peers/measure.py")),
    ("with_dbos.py", include_str!("../../peers/with_dbos.py")),
    ("graphile.js", include_str!("../../peers/graphile.js")),
    ("bullmq.js", include_str!("../../peers/bullmq.js")),
    ("dbos.js", include_str!("../../peers/dbos.js")),
    ("pg-boss.js", include_str!("../../peers/pg-boss.js")),
    ("restate.js", include_str!("../../peers/restate.js")),
    ("temporal.js", include_str!("../../peers/temporal.js")),
    ("temporal-workflows.js", include_str!("../../peers/temporal-workflows.js")),
    ("queues.py", include_str!("../../peers/queues.py")),
    ("with_celery.py", include_str!("../../peers/with_celery.py")),
    ("with_saq.py", include_str!("../../peers/with_saq.py")),
    ("with_procrastinate.py", include_str!("../../peers/with_procrastinate.py")),
    ("with_restate.py", include_str!("../../peers/with_restate.py")),
    ("with_temporal.py", include_str!("../../peers/with_temporal.py")),
    (OFFLINE, include_str!("../../peers/offline.sh")),
];

/// Install scripts stay off, because one of Restate's packages reports its installation.
const NPM: &str = "npm install --ignore-scripts --no-audit --no-fund --no-update-notifier --loglevel=error";
const BUILD_JOBS: &str = "cargo build --release --manifest-path jobs/Cargo.toml --target-dir jobs/target";
const PIP: &str = "env venv/bin/pip install --quiet --disable-pip-version-check --requirement requirements.txt";
const CONDA: &str = "micromamba create --quiet --yes --override-channels --channel conda-forge \
                     --root-prefix conda/cache --prefix ./conda/temporal";

/// The folder with the peers.
pub(super) struct Installed(PathBuf);

impl Installed {
    /// Installs what these sides need, if it is missing or outdated.
    pub async fn prepare(folder: &Path, sides: &[&Side]) -> BenchResult<Self> {
        let refused = |cause: String| format!("{}: {cause}; choose another --peers-dir", folder.display());
        fs::create_dir_all(folder).map_err(|error| refused(error.to_string()))?;
        // Anybody can create the default folder, and the bench runs the programs in it.
        if fs::metadata(folder)?.uid() != rustix::process::geteuid().as_raw() {
            return Err(refused("it belongs to another user".to_owned()).into());
        }
        let installed = Self(folder.canonicalize()?);
        if fs::read_to_string(installed.path("package.json")).is_ok_and(|text| !text.contains("\"leasehold-peers\"")) {
            return Err(refused("it holds the package.json of another project".to_owned()).into());
        }
        for (name, text) in FILES {
            // Cargo would rebuild a file that was written again.
            let path = installed.0.join(name);
            if !fs::read_to_string(&path).is_ok_and(|known| known == text) {
                path.parent().map_or(Ok(()), fs::create_dir_all)?;
                fs::write(path, text)?;
            }
        }
        for side in sides {
            installed.install(side).await?;
        }
        Ok(installed)
    }

    /// Installs the server of a side, and the packages of its language.
    async fn install(&self, side: &Side) -> BenchResult<()> {
        // Restate's server is an npm package.
        if side.language == Language::Node || matches!(side.launch, Launch::Offline { server: "restate", .. }) {
            self.once("node_modules/.installed", PACKAGES, NPM).await?;
        }
        if matches!(side.launch, Launch::Offline { server: "temporal", .. }) {
            self.once("conda/.installed", TEMPORAL, &format!("{CONDA} {TEMPORAL}")).await?;
        }
        match (side.language, side.launch) {
            (Language::Python, _) => self.install_python().await,
            (Language::Rust, Launch::Peer(program) | Launch::Offline { program, .. }) => self.build(program).await,
            (_, Launch::Embedded) => self.build_jobs().await,
            _ => Ok(()),
        }
    }

    async fn install_python(&self) -> BenchResult<()> {
        let requirements = format!("{REQUIREMENTS}--editable {SDK:?}\n");
        fs::write(self.path("requirements.txt"), &requirements)?;
        self.once("venv/.created", "", "python3 -m venv venv").await?;
        self.once("venv/.installed", &requirements, PIP).await
    }

    /// Builds the Cargo project of an executable.
    async fn build(&self, program: &str) -> BenchResult<()> {
        let project = program.split_inclusive('/').next().unwrap_or_default();
        let sources: String = FILES.iter().filter(|(name, _)| name.starts_with(project)).map(|file| file.1).collect();
        let cargo = format!("cargo build --release --manifest-path {project}Cargo.toml --target-dir {project}target");
        self.once(&format!("{project}target/.installed"), &sources, &cargo).await
    }

    /// Makes `leasehold` a link to this checkout.
    fn link_repository(&self) -> BenchResult<()> {
        let link = self.path("leasehold");
        if Path::new(&link).is_symlink() {
            fs::remove_file(&link)?;
        }
        Ok(std::os::unix::fs::symlink(REPOSITORY, link)?)
    }

    /// Builds [`JOBS`] with this checkout of Leasehold, which may have changed since the last run.
    pub async fn build_jobs(&self) -> BenchResult<()> {
        self.link_repository()?;
        self.run(BUILD_JOBS).await
    }

    /// Builds [`JOBS`] with the last release, in a folder of its own. Returns the path of the executable.
    pub async fn build_older_jobs(&self) -> BenchResult<String> {
        let commit = OLDER_PROGRAM.lines().find(|line| !line.starts_with('#')).ok_or("older-program has no commit")?;
        self.link_repository()?;
        let older = Self::prepare(&self.0.join("older"), &[]).await?;
        older.once("leasehold/.cloned", "", "git clone --quiet --no-checkout ../leasehold leasehold").await?;
        older.run(&format!("git -C leasehold fetch --quiet origin {commit}")).await?;
        older.run(&format!("git -C leasehold checkout --quiet {commit}")).await?;
        older.run(BUILD_JOBS).await?;
        Ok(older.path(JOBS))
    }

    /// Builds the actor libraries beside this checkout of Leasehold, which may have changed since the last run.
    pub async fn build_actors(&self) -> BenchResult<()> {
        self.link_repository()?;
        for feature in ["local", "ractor-cluster"] {
            let project = "--manifest-path actors/Cargo.toml --target-dir actors/target";
            self.run(&format!("cargo build --release {project} --features {feature}")).await?;
        }
        Ok(())
    }

    /// Returns the program that runs a script.
    pub fn interpreter(&self, language: Language) -> String {
        self.path(if language == Language::Python { PYTHON } else { NODE })
    }

    /// Returns the command of a peer's script or executable.
    pub fn command(&self, language: Language, program: &str) -> Vec<String> {
        let interpreter = (language != Language::Rust).then(|| self.interpreter(language));
        interpreter.into_iter().chain([self.path(program)]).collect()
    }

    /// Returns the words that run a command beside a server, with the loopback interface as their only network.
    pub fn offline(&self, server: &str) -> Vec<String> {
        UNSHARE.split(' ').map(str::to_owned).chain([self.path(OFFLINE), server.to_owned()]).collect()
    }

    /// Returns the absolute path of a file in the folder.
    pub fn path(&self, name: &str) -> String {
        self.0.join(name).display().to_string()
    }

    /// Runs a command unless the marker shows that it has succeeded with the same sources.
    async fn once(&self, marker: &str, sources: &str, line: &str) -> BenchResult<()> {
        if fs::read_to_string(self.path(marker)).is_ok_and(|installed| installed == sources) {
            return Ok(());
        }
        self.run(line).await?;
        Ok(fs::write(self.path(marker), sources)?)
    }

    /// Runs a command in the folder.
    async fn run(&self, line: &str) -> BenchResult<()> {
        let mut words = line.split(' ');
        let program = words.next().unwrap_or_default();
        let mut command = Command::new(program);
        // The standard output is for the figures.
        command.args(words).current_dir(&self.0).stdin(Stdio::null()).stdout(std::io::stderr()).kill_on_drop(true);
        let status =
            command.status().await.map_err(|error| format!("{program}: {error}; the peers need it on PATH"))?;
        if !status.success() {
            return Err(format!("`{line}` failed in {}: {status}", self.0.display()).into());
        }
        Ok(())
    }
}

/// Returns the version to which a package is pinned.
pub(super) fn version(package: &str) -> BenchResult<&'static str> {
    let after = |text: &'static str, key: String| Some(text.split_once(&key)?.1.split_once('"')?.0);
    let pinned = after(PACKAGES, format!("\"{package}\": \""));
    let in_manifest = |manifest| after(manifest, format!("\n{package} = {{ version = \"="));
    let pinned =
        pinned.or_else(|| [GRAPHILE_MANIFEST, RUST_MANIFEST, ACTORS_MANIFEST].into_iter().find_map(in_manifest));
    // A requirement is `name==version` or `name[extra]==version`.
    let required =
        |line: &'static str| line.rsplit_once('=').filter(|_| line.split(['[', '=']).next() == Some(package));
    let pinned = pinned.or_else(|| Some(REQUIREMENTS.lines().chain([TEMPORAL]).find_map(required)?.1));
    Ok(pinned.ok_or_else(|| format!("{package} is not pinned"))?)
}
