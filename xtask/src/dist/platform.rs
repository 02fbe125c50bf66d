//! The platforms that get a binary, and their names in each kind of package.

use std::{env, fmt};

use crate::failure::{Failure, Outcome};

/// The oldest macOS that the binary is built for.
pub const MACOS: &str = "11.0";

/// A version of glibc 2, by its second number.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Glibc(pub u32);

impl Glibc {
    /// The oldest version that Rust supports.
    pub const OLDEST: Self = Self(17);

    /// Reads `2.17` or `2.2.5`.
    pub fn parse(text: &str) -> Option<Self> {
        text.strip_prefix("2.")?.split('.').next()?.parse().ok().map(Self)
    }
}

impl fmt::Display for Glibc {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "2.{}", self.0)
    }
}

/// An operating system with its C library.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum System {
    /// Linux with this glibc or a later one.
    Gnu(Glibc),
    /// Any Linux. The binary is static.
    Musl,
    /// macOS, from [`MACOS`] on.
    Darwin,
}

/// A system on x86-64 or on 64-bit ARM.
#[derive(Debug, Clone, Copy)]
pub struct Platform {
    pub system: System,
    arm: bool,
}

impl Platform {
    /// Returns the platform of this machine. Each is packed on a machine of its own, where its proofs can run.
    pub fn of_this_machine(musl: bool, glibc: Option<Glibc>) -> Outcome<Self> {
        let (os, arch) = (env::consts::OS, env::consts::ARCH);
        if !matches!((os, arch), ("linux" | "macos", "x86_64" | "aarch64")) {
            return Err(Failure::new(format!("{os} on {arch} has no packages; use `cargo build --profile dist`")));
        }
        let system = match (os, musl, glibc) {
            ("linux", false, glibc) => System::Gnu(glibc.unwrap_or(Glibc::OLDEST)),
            ("linux", true, None) => System::Musl,
            (_, false, None) => System::Darwin,
            _ => return Err(Failure::new("give only one of --musl and --glibc, and only on Linux")),
        };
        Ok(Self { system, arm: arch == "aarch64" })
    }

    /// Chooses between a word for x86-64 and one for ARM.
    pub fn by_processor(self, x86: &'static str, arm: &'static str) -> &'static str {
        if self.arm { arm } else { x86 }
    }

    /// Returns the processor's name in Rust and GCC.
    pub fn processor(self) -> &'static str {
        self.by_processor("x86_64", "aarch64")
    }

    /// Returns the processor's name in Debian and in images.
    pub fn architecture(self) -> &'static str {
        self.by_processor("amd64", "arm64")
    }

    /// Returns Rust's target.
    pub fn triple(self) -> String {
        let system = match self.system {
            System::Gnu(_) => "unknown-linux-gnu",
            System::Musl => "unknown-linux-musl",
            System::Darwin => "apple-darwin",
        };
        format!("{}-{system}", self.processor())
    }

    /// Returns the platform tag of a wheel. By it, pip refuses a binary that could not start.
    pub fn wheel_tag(self) -> String {
        match self.system {
            System::Gnu(Glibc(minor)) => format!("manylinux_2_{minor}_{}", self.processor()),
            System::Musl => format!("musllinux_1_1_{}", self.processor()),
            System::Darwin => format!("macosx_{}_{}", MACOS.replace('.', "_"), self.by_processor("x86_64", "arm64")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wheel_names_what_its_binary_needs() {
        let tag = |system, arm| Platform { system, arm }.wheel_tag();
        assert_eq!(tag(System::Gnu(Glibc::OLDEST), false), "manylinux_2_17_x86_64");
        assert_eq!(tag(System::Gnu(Glibc(34)), true), "manylinux_2_34_aarch64");
        assert_eq!(tag(System::Darwin, true), "macosx_11_0_arm64");
    }
}
