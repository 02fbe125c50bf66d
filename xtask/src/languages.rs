//! Installs and starts the programs of Python and Node.

use std::ffi::{OsStr, OsString};
use std::io::{Write, stdout};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::{env, fs};

use tempfile::NamedTempFile;

use crate::dist::conda;
use crate::failure::{During, Failure, Outcome};
use crate::steps::{seconds, timed};
use crate::workspace::{Workspace, show};

/// The folder of the Python SDK.
pub const PYTHON: &str = "sdks/python";

/// The folder of the TypeScript SDK.
pub const TYPESCRIPT: &str = "sdks/typescript";

/// The programs that stand in for an unfit Python or Node.
const FETCHED: [&str; 3] = ["python=3.11", "pip", "nodejs=26"];

/// The places of all that the checks start.
pub struct Tools {
    root: PathBuf,
    venv: PathBuf,
    server: PathBuf,
    /// The virtual environment, the built programs, any fetched ones, and then the machine's.
    path: OsString,
}

impl Tools {
    /// Fetches Python and Node unless the machine's are fit.
    pub fn locate(workspace: &Workspace, programs: PathBuf) -> Outcome<Self> {
        let venv = workspace.tools().join("sdks");
        let mut path = vec![venv.join("bin"), programs.clone()];
        if !(has_python() && has_node()) {
            path.push(conda::install(workspace, "languages", &FETCHED)?.join("bin"));
        }
        path.extend(env::split_paths(&env::var_os("PATH").unwrap_or_default()));
        let path = env::join_paths(path).during("PATH")?;
        Ok(Self { root: workspace.root().to_owned(), venv, server: programs.join("leasehold"), path })
    }

    /// Returns the `PATH` under which Python and Node have their SDKs.
    pub fn path(&self) -> &OsStr {
        &self.path
    }

    /// Returns a command in a folder of the repository. No word of the line may hold a space.
    pub fn command(&self, folder: &str, line: &str) -> Command {
        let (folder, mut words) = (self.root.join(folder), line.split(' '));
        let program = words.next().unwrap_or_default();
        let mut command = Command::new(if program.contains('/') { folder.join(program) } else { program.into() });
        command.args(words).current_dir(folder).stdin(Stdio::null());
        command.env("PATH", &self.path).env("LEASEHOLD_BINARY", &self.server);
        // The tests start hundreds of Python processes. Without a cache, each would compile all that it imports.
        command.env_remove("PYTHONDONTWRITEBYTECODE").env("PYTHONPYCACHEPREFIX", self.venv.join("bytecode"));
        // A developer's own server must get no test's work.
        command.env_remove("LEASEHOLD_URL").env_remove("LEASEHOLD_TOKEN").env_remove("LEASEHOLD_CA_FILE");
        command
    }

    /// Installs unless an earlier run has done so from the same files and in the same place.
    fn once(&self, marker: &Path, sources: &[&str], install: impl FnOnce() -> Outcome) -> Outcome {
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

    /// Makes the virtual environment with the Python SDK and its tools.
    pub fn install_python(&self) -> Outcome {
        let sources = ["sdks/python/requirements-dev.txt", "sdks/python/pyproject.toml"];
        self.once(&self.venv.join("installed"), &sources, || {
            if self.venv.exists() {
                fs::remove_dir_all(&self.venv).during(self.venv.display())?;
            }
            shown(self.command("", "python3 -m venv").arg(&self.venv))?;
            // Compiling all of Django and mypy takes longer than the parts that are imported.
            shown(&mut self.command(PYTHON, &pip("--no-compile -r requirements-dev.txt")))?;
            shown(&mut self.command(PYTHON, &pip("--no-build-isolation -e .")))
        })
    }

    /// Makes the virtual environment, and adds the packages of a folder's `requirements.txt`.
    pub fn install_requirements(&self, folder: &str) -> Outcome {
        self.install_python()?;
        self.once(&self.venv.join("added"), &[&format!("{folder}/requirements.txt")], || {
            shown(&mut self.command(folder, &pip("--no-compile -r requirements.txt")))
        })
    }

    /// Installs the packages that a folder's lock file names.
    pub fn install_node_modules(&self, folder: &str) -> Outcome {
        let sources = [format!("{folder}/package-lock.json"), format!("{folder}/package.json")];
        // Node finds packages only beside the sources.
        self.once(&self.root.join(folder).join("node_modules/.installed"), &[&sources[0], &sources[1]], || {
            shown(&mut self.command(folder, "npm ci --ignore-scripts --no-audit --no-fund"))
        })
    }

    /// Installs the tools of the TypeScript SDK, and builds it.
    pub fn install_typescript(&self) -> Outcome {
        self.install_node_modules(TYPESCRIPT)?;
        shown(&mut self.command(TYPESCRIPT, "npm run build"))
    }
}

/// Returns true if the machine's Python runs the SDK and can make a virtual environment.
pub fn has_python() -> bool {
    passes("python3", &["-c", "import ensurepip, sys; assert sys.version_info >= (3, 11)"])
}

/// Returns true if the machine's Node runs the SDK and comes with npm.
pub fn has_node() -> bool {
    passes("node", &["-e", "process.exit(parseInt(process.versions.node) >= 26 ? 0 : 1)"])
        && passes("npm", &["--version"])
}

fn pip(args: &str) -> String {
    format!("pip install --quiet --disable-pip-version-check --no-deps {args}")
}

fn passes(program: &str, args: &[&str]) -> bool {
    Command::new(program).args(args).output().is_ok_and(|output| output.status.success())
}

/// Runs a command, and then prints its time and all its output in one piece.
pub fn shown(command: &mut Command) -> Outcome {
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
