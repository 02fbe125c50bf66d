//! `cargo xtask dist`: builds one binary and packs it for pip, npm, dpkg and container engines.
//!
//! The files appear together in `target/packages`, once all are packed. Nothing is published. Both `dist` and
//! `pack` (see [`local`]) replace that folder.
//!
//! | File | Content |
//! |---|---|
//! | `leasehold_sdk-*.whl` | The Python module `leasehold`, for any platform |
//! | `leasehold-*.whl` | The server binary for Python users. It depends on the SDK |
//! | `other-platforms/leasehold-*.whl` | The server package without a binary, so that pip never tries to compile one |
//! | `leasehold-VERSION.tgz` | The TypeScript SDK, and the launcher for `npx leasehold` |
//! | `leasehold-linux-x64-*.tgz` | The binary for that launcher |
//! | `leasehold-*.tar.gz` | The binary, the licences, example settings and the systemd unit |
//! | `leasehold_*.deb` | The binary as a systemd service (only with glibc) |
//! | `leasehold-*.oci.tar` | A container image (only with glibc) |
//! | `SHA256SUMS` | The checksums of all these files |
//!
//! pnpm cannot install these files before they are published, because the SDK lists every platform's binary as an
//! optional dependency. Use `pack` instead. npm cannot install the SDK from git, because it is in a subfolder.

mod archive;
mod binary;
pub mod conda;
mod contents;
mod deb;
mod image;
mod licences;
pub mod local;
mod npm;
mod platform;
pub mod pnpm;
mod proofs;
mod wheels;

use std::fs;
use std::path::{Path, PathBuf};

use self::contents::Contents;
use self::platform::{Glibc, Platform, System};
use crate::failure::{During, Failure, Outcome};
use crate::steps::{self, OnFailure, Step};
use crate::workspace::Workspace;

const USAGE: &str = "dist [--binary PATH] [--glibc 2.N] [--musl] [--prove [NAME..]]";

/// The oldest Python and Node that the SDKs support, and Mozilla's root certificates.
const TOOLS: [&str; 5] = ["python=3.11", "pip", "wheel", "nodejs=26", "ca-certificates"];

#[derive(Debug, Default, PartialEq, Eq)]
struct Options {
    /// A ready program, packed in place of a new build.
    binary: Option<PathBuf>,
    glibc: Option<Glibc>,
    musl: bool,
    /// The proofs to run. An empty list stands for all.
    prove: Option<Vec<String>>,
}

impl Options {
    fn parse(args: &[String]) -> Outcome<Self> {
        let mut options = Self::default();
        let mut words = args.iter();
        while let Some(word) = words.next() {
            let mut value = || words.next().ok_or_else(|| Failure::usage(USAGE));
            match (word.as_str(), &mut options.prove) {
                ("--binary", _) => options.binary = Some(value()?.into()),
                ("--glibc", _) => options.glibc = Some(Glibc::parse(value()?).ok_or_else(|| Failure::usage(USAGE))?),
                ("--musl", _) => options.musl = true,
                ("--prove", None) => options.prove = Some(Vec::new()),
                (name, Some(names)) if !name.starts_with('-') => names.push(name.to_owned()),
                _ => return Err(Failure::usage(USAGE)),
            }
        }
        Ok(options)
    }
}

/// Builds, checks and packs. With `--prove` it then installs the files and uses them.
pub fn run(workspace: &Workspace, args: &[String]) -> Outcome {
    let options = Options::parse(args)?;
    let platform = Platform::of_this_machine(options.musl, options.glibc)?;
    let proofs = options.prove.map(|names| proofs::select(platform, &names)).transpose()?;
    let binary = match options.binary {
        Some(path) => fs::canonicalize(&path).during(path.display())?,
        None => binary::build(workspace, platform)?,
    };
    binary::check(&binary, platform)?;
    let contents = Contents::gather(workspace, platform, &binary, conda::install(workspace, "packing", &TOOLS)?)?;
    let mut packers = vec![
        Step::new("wheels", || wheels::pack(&contents)),
        Step::new("npm", || npm::pack(&contents, npm::BinarySource::Registry)),
        Step::new("archive", || archive::pack(&contents)),
    ];
    if let System::Gnu(glibc) = platform.system {
        let contents = &contents;
        packers.push(Step::new("deb", move || deb::pack(contents, glibc)));
        packers.push(Step::new("image", || image::pack(contents)));
    }
    steps::run("dist", packers, OnFailure::Stop)?;
    let packages = workspace.target().join("packages");
    deliver(&contents.packed(), &packages)?;
    proofs.map_or(Ok(()), |proofs| proofs::run(workspace, &contents, &packages, &proofs))
}

/// Adds the checksums, and replaces the folder of an earlier run.
fn deliver(packed: &Path, packages: &Path) -> Outcome {
    let mut sums = Vec::new();
    for file in contents::files_below(packed)? {
        let name = file.strip_prefix(packed).during(file.display())?.display();
        println!("{:>9} kB  {}/{name}", contents::size(&file)?.div_ceil(1000), packages.display());
        sums.push(format!("{}  {name}\n", contents::sha256(&file)?));
    }
    contents::write(&packed.join("SHA256SUMS"), sums.concat(), 0o644)?;
    contents::remove(packages)?;
    fs::rename(packed, packages).during(packages.display())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> Outcome<Options> {
        Options::parse(&line.split(' ').map(str::to_owned).collect::<Vec<_>>())
    }

    #[test]
    fn names_of_proofs_follow_their_option() {
        let options = parse("--prove deb image --binary a --glibc 2.34").unwrap();
        assert_eq!(options.prove.unwrap(), ["deb", "image"]);
        assert_eq!((options.binary, options.glibc), (Some("a".into()), Some(Glibc(34))));
        for line in ["deb", "--binary", "--glibc new", "--prove --fast"] {
            assert_eq!(parse(line), Err(Failure::usage(USAGE)), "{line}");
        }
    }
}
