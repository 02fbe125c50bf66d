//! Locates the workspace and starts programs in it.

use std::env;
use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use leasehold_services::DIRECTORY_VARIABLE;
use serde_json::Value;

use crate::failure::{During, Failure, Outcome};
use crate::services::Lent;

/// The profiles that a command can be asked for. Each is the name of its flag and of its folder.
const PROFILES: [&str; 3] = ["debug", "release", "dist"];

/// Keeps a message readable if a command lists thousands of tests.
const SHOWN_ARGS_MAX: usize = 30;

/// Returns the arguments of cargo that build targets such as `--bin sim`.
///
/// Cargo unites the features of what is selected, and adds those of the tests' dependencies only if a test is.
/// So every debug build selects the workspace and its smallest test, and all of them share their libraries.
pub fn build_arguments<'a>(profile: &'a str, targets: &'a str) -> Vec<&'a str> {
    let of_profile = if profile == "debug" { ["--test", "wire"] } else { ["--profile", profile] };
    ["build", "--workspace"].into_iter().chain(of_profile).chain(targets.split(' ')).collect()
}

/// Returns the profile that `--debug`, `--release` or `--dist` names, or else `default`, and the other arguments.
pub fn profile(args: &[String], default: &'static str) -> (&'static str, Vec<String>) {
    let named = |word: &String| PROFILES.into_iter().find(|profile| word.strip_prefix("--") == Some(profile));
    let others = args.iter().filter(|word| named(word).is_none());
    (args.iter().find_map(named).unwrap_or(default), others.cloned().collect())
}

/// The cargo workspace this tool was started in.
pub struct Workspace {
    root: PathBuf,
    target: PathBuf,
    services: Lent,
}

impl Workspace {
    /// Asks cargo for the workspace around the current directory.
    pub fn locate() -> Outcome<Self> {
        let mut command = Command::new(cargo_program());
        command.args(["metadata", "--no-deps", "--format-version", "1"]);
        let metadata: Value = serde_json::from_str(&output(&mut command)?).during("reading cargo metadata")?;
        let path = |field: &str| {
            metadata[field]
                .as_str()
                .map(PathBuf::from)
                .ok_or_else(|| Failure::new(format!("cargo metadata has no `{field}`")))
        };
        Ok(Self { root: path("workspace_root")?, target: path("target_directory")?, services: Lent::default() })
    }

    /// The directory with the workspace's `Cargo.toml`.
    pub fn root(&self) -> &Path {
        &self.root
    }

    /// The build directory.
    pub fn target(&self) -> &Path {
        &self.target
    }

    /// The servers for tests; once they run, every command is told of them.
    pub fn services(&self) -> &Lent {
        &self.services
    }

    /// Returns the install directory for tools that the machine lacks.
    pub fn tools(&self) -> PathBuf {
        self.target.join("tools")
    }

    /// Returns the command of [`build_arguments`].
    pub fn build(&self, profile: &str, targets: &str) -> Command {
        let mut command = self.cargo(&build_arguments(profile, targets));
        // The compiler's allocator then asks for huge pages. Page faults are dear in a virtual machine.
        if cfg!(target_os = "linux") && env::var_os("MALLOC_CONF").is_none() {
            command.env("MALLOC_CONF", "thp:always,metadata_thp:always");
        }
        command
    }

    /// A cargo command in the workspace's root.
    pub fn cargo<S: AsRef<str>>(&self, args: &[S]) -> Command {
        let mut command = Command::new(cargo_program());
        command.args(args.iter().map(AsRef::as_ref));
        self.settle(&mut command);
        command
    }

    /// A git command in the workspace's root.
    pub fn git<S: AsRef<str>>(&self, args: &[S]) -> Command {
        let mut command = Command::new("git");
        command.args(args.iter().map(AsRef::as_ref));
        command.current_dir(&self.root);
        command
    }

    /// Builds a binary of the tests with the profile that the arguments name, or else as `release`, and runs it.
    pub fn run_release(&self, name: &str, args: &[String]) -> Outcome {
        let (profile, args) = profile(args, "release");
        execute(&mut self.build(profile, &format!("--bin {name}")))?;
        self.run_binary(profile, name, &args)
    }

    /// Runs a binary that a build with this profile has left.
    pub fn run_binary(&self, profile: &str, name: &str, args: &[impl AsRef<OsStr>]) -> Outcome {
        execute(&mut self.binary(profile, name, args)?)
    }

    /// Returns the command for a binary that a build with this profile has left.
    pub fn binary(&self, profile: &str, name: &str, args: &[impl AsRef<OsStr>]) -> Outcome<Command> {
        let program = self.target.join(profile).join(name);
        if !program.is_file() {
            return Err(Failure::new(format!("the build has left no {}", program.display())));
        }
        let mut command = Command::new(program);
        command.args(args);
        self.settle(&mut command);
        Ok(command)
    }

    /// Gives a command the workspace's root, the tools on its path, the servers for tests if
    /// they run, and an environment without the variables that `cargo run` set for this tool: build scripts that watch
    /// them would take each change between here and a plain `cargo build` for a reason to
    /// run again.
    pub fn settle(&self, command: &mut Command) {
        command.current_dir(&self.root);
        // A copy of the sources elsewhere need not fetch them again.
        if env::var_os(DIRECTORY_VARIABLE).is_none() {
            command.env(DIRECTORY_VARIABLE, self.root.join("target/services"));
        }
        self.services.tell(command);
        for (name, _) in env::vars_os() {
            if name.to_str().is_some_and(is_set_by_cargo_run) {
                command.env_remove(name);
            }
        }
        let mut path: Vec<PathBuf> = vec![self.tools().join("bin")];
        path.extend(env::split_paths(&env::var_os("PATH").unwrap_or_default()));
        if let Ok(path) = env::join_paths(path) {
            command.env("PATH", path);
        }
    }
}

/// Runs a command on this terminal; anything but success is a failure that shows the command.
pub fn execute(command: &mut Command) -> Outcome {
    let shown = show(command);
    let status = command.status().during(&shown)?;
    if status.success() { Ok(()) } else { Err(Failure::new(format!("`{shown}` failed: {status}"))) }
}

/// Runs a command, and shows its output only if it fails. Of Rust's test programs it prints the number of tests.
pub fn quietly(command: &mut Command) -> Outcome {
    let shown = show(command);
    let output = command.output().during(&shown)?;
    let printed = String::from_utf8_lossy(&output.stdout);
    if !output.status.success() {
        println!("{}{printed}", String::from_utf8_lossy(&output.stderr));
        return Err(Failure::new(format!("`{shown}` failed: {}", output.status)));
    }
    let count = |line: &str| line.strip_prefix("test result: ok. ")?.split(' ').next()?.parse::<u64>().ok();
    if let Some(passed) = printed.lines().filter_map(count).reduce(|sum, more| sum + more) {
        println!("{passed} tests passed");
    }
    Ok(())
}

/// Runs a command and returns what it printed; its errors stay on the terminal.
pub fn output(command: &mut Command) -> Outcome<String> {
    let shown = show(command);
    let output = command.stderr(Stdio::inherit()).output().during(&shown)?;
    if !output.status.success() {
        return Err(Failure::new(format!("`{shown}` failed: {}", output.status)));
    }
    String::from_utf8(output.stdout).during(&shown)
}

/// The command as one would type it, with the folder of the program left out.
pub fn show(command: &Command) -> String {
    let program = Path::new(command.get_program());
    let name = program.file_name().unwrap_or(command.get_program());
    std::iter::once(name)
        .chain(command.get_args().take(SHOWN_ARGS_MAX))
        .chain((command.get_args().len() > SHOWN_ARGS_MAX).then_some(OsStr::new("...")))
        .map(|word| word.to_string_lossy().into_owned())
        .collect::<Vec<_>>()
        .join(" ")
}

fn cargo_program() -> OsString {
    env::var_os("CARGO").unwrap_or_else(|| "cargo".into())
}

fn is_set_by_cargo_run(name: &str) -> bool {
    name.starts_with("CARGO_PKG_")
        || name.starts_with("CARGO_MANIFEST_")
        || name.starts_with("CARGO_BIN_")
        || matches!(name, "CARGO_CRATE_NAME" | "CARGO_PRIMARY_PACKAGE" | "OUT_DIR")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_cargo_run_set_is_taken_away() {
        assert!(is_set_by_cargo_run("CARGO_PKG_NAME"));
        assert!(is_set_by_cargo_run("CARGO_MANIFEST_DIR"));
        assert!(!is_set_by_cargo_run("CARGO_HOME"));
        assert!(!is_set_by_cargo_run("CARGO_TARGET_DIR"));
    }

    #[test]
    fn a_flag_names_the_profile_and_is_not_passed_on() {
        let words = |text: &str| text.split(' ').map(str::to_owned).collect::<Vec<_>>();
        assert_eq!(profile(&words("--json --debug dist"), "dist"), ("debug", words("--json dist")));
        assert_eq!(profile(&words("--json"), "dist"), ("dist", words("--json")));
    }

    #[test]
    fn a_command_is_shown_as_one_would_type_it() {
        let mut command = Command::new("/somewhere/bin/cargo");
        command.args(["build", "--release"]);
        assert_eq!(show(&command), "cargo build --release");
    }
}
