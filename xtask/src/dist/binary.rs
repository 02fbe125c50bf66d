//! Builds the binary, and checks that it needs no more than its packages declare.

use std::path::{Path, PathBuf};
use std::process::Command;

use super::conda;
use super::contents::{VERSION, files_below};
use super::platform::{Glibc, MACOS, Platform, System};
use crate::failure::{During, Failure, Outcome};
use crate::workspace::{Workspace, execute, output};

/// The libraries that every system with glibc has, by the start of their names.
const LIBRARIES: [&str; 7] =
    ["libc.so", "libm.so", "libdl.so", "librt.so", "libpthread.so", "libgcc_s.so", "ld-linux-"];

/// Returns the folder of a C compiler with the headers and libraries of an old glibc.
pub fn compiler(workspace: &Workspace, platform: Platform, glibc: Glibc) -> Outcome<PathBuf> {
    let system = platform.by_processor("linux-64", "linux-aarch64");
    let packages = [format!("gcc_impl_{system}=14"), format!("sysroot_{system}={glibc}")];
    let folder = conda::install(workspace, "compiler", &packages.each_ref().map(String::as_str))?;
    // This file adds the compiler's folder to each program as an RPATH. Without it GCC uses its built-in rules.
    for specs in files_below(&folder.join("lib/gcc"))?.iter().filter(|file| file.ends_with("specs")) {
        std::fs::remove_file(specs).during(specs.display())?;
    }
    Ok(folder)
}

/// Builds the binary with the profile `dist`, and returns its path.
pub fn build(workspace: &Workspace, platform: Platform) -> Outcome<PathBuf> {
    let triple = platform.triple();
    let suffix = triple.replace('-', "_");
    let mut cargo = workspace.cargo(&["build", "--locked", "--profile", "dist", "--target", &triple]);
    cargo.args(["--package", "leasehold", "--bin", "leasehold"]);
    match platform.system {
        System::Gnu(glibc) => {
            let programs = compiler(workspace, platform, glibc)?.join("bin");
            let program = |name: &str| programs.join(format!("{}-conda-linux-gnu-{name}", platform.processor()));
            cargo.env(format!("CC_{suffix}"), program("gcc"));
            cargo.env(format!("CARGO_TARGET_{}_LINKER", suffix.to_uppercase()), program("gcc"))
        }
        System::Musl => cargo.env(format!("CC_{suffix}"), "musl-gcc"),
        System::Darwin => cargo.env("MACOSX_DEPLOYMENT_TARGET", MACOS),
    };
    execute(&mut cargo)?;
    Ok(workspace.target().join(triple).join("dist/leasehold"))
}

/// Refuses a binary of another version, and one that would not start on every system of its platform.
pub fn check(binary: &Path, platform: Platform) -> Outcome {
    let refuse = |fault: String| Err(Failure::new(format!("{} {fault}", binary.display())));
    check_version(binary, "leave out --binary to build that")?;
    if platform.system == System::Darwin {
        return Ok(());
    }
    let mut readelf = Command::new("readelf");
    readelf.args(["--wide", "--dynamic", "--version-info"]).arg(binary).env("LC_ALL", "C");
    fault(&output(&mut readelf)?, platform.system).map_or(Ok(()), refuse)
}

/// Refuses a binary of another version than the sources.
pub fn check_version(binary: &Path, remedy: &str) -> Outcome {
    let version = output(Command::new(binary).arg("--version"))?;
    if version.split_whitespace().take(2).ne(["leasehold", VERSION]) {
        return Err(Failure::new(format!("{} is not leasehold {VERSION}; {remedy}", binary.display())));
    }
    Ok(())
}

/// Returns the first need in the output of `readelf` that the system does not meet.
fn fault(listing: &str, system: System) -> Option<String> {
    let entries = |tag: &'static str| {
        listing.lines().filter(move |line| line.contains(tag)).filter_map(|line| line.split(['[', ']']).nth(1))
    };
    if let Some(path) = entries("(RPATH)").chain(entries("(RUNPATH)")).next() {
        return Some(format!("looks for libraries in {path}; link it without an RPATH"));
    }
    let is_present = |name: &str| system != System::Musl && LIBRARIES.iter().any(|start| name.starts_with(start));
    if let Some(library) = entries("(NEEDED)").find(|name| !is_present(name)) {
        return Some(format!("needs {library}, which a system may lack; link that statically"));
    }
    let System::Gnu(allowed) = system else { return None };
    let mut needed = Glibc(0);
    for name in listing.split("Name: GLIBC_").skip(1).filter_map(|rest| rest.split_whitespace().next()) {
        match Glibc::parse(name) {
            Some(version) => needed = needed.max(version),
            None => return Some(format!("needs GLIBC_{name}, which an old glibc lacks; leave out --binary")),
        }
    }
    (needed > allowed).then(|| {
        format!("needs glibc {needed}, above {allowed}; leave out --binary, or declare that with --glibc {needed}")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const OLD: &str = " 0x0000000000000001 (NEEDED)             Shared library: [libc.so.6]
  0x0020:   Name: GCC_4.2.0  Flags: none  Version: 9
  0x0030:   Name: GLIBC_2.17  Flags: none  Version: 4
  0x0040:   Name: GLIBC_2.3.4  Flags: none  Version: 2\n";

    #[test]
    fn each_need_beyond_the_platform_is_named() {
        let oldest = System::Gnu(Glibc::OLDEST);
        assert_eq!(fault(OLD, oldest), None);
        assert!(fault(OLD, System::Musl).unwrap().contains("libc.so.6"));
        for (line, named) in [
            ("0x0050:   Name: GLIBC_2.18  Flags: none  Version: 3", "needs glibc 2.18, above 2.17"),
            ("0x0050:   Name: GLIBC_ABI_DT_RELR  Flags: none  Version: 3", "GLIBC_ABI_DT_RELR"),
            ("0x000000000000000f (RPATH)              Library rpath: [/a/lib]", "in /a/lib"),
            ("0x000000000000001d (RUNPATH)            Library runpath: [/b/lib]", "in /b/lib"),
            ("0x0000000000000001 (NEEDED)             Shared library: [libcrypto.so.3]", "libcrypto.so.3"),
        ] {
            assert!(fault(&format!("{line}\n{OLD}"), oldest).unwrap().contains(named), "{line}");
        }
    }
}
