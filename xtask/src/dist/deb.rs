//! Packs the Debian package. Its control files are in `deploy/packages/debian`.
//!
//! Upgrading the package restarts the service if it is running. The store and the system user `leasehold` are kept even
//! after a purge. Only root can read `/etc/leasehold/environment`.

use std::process::Command;

use super::contents::{Contents, VERSION, copy, files_below, read, size, write};
use super::platform::Glibc;
use crate::failure::Outcome;
use crate::workspace::execute;

/// Packs `leasehold_VERSION_ARCHITECTURE.deb`.
pub fn pack(contents: &Contents, glibc: Glibc) -> Outcome {
    let (root, data) = (contents.stage("deb"), contents.source("deploy/packages/debian"));
    contents.put_binary(&root.join("usr/bin"))?;
    contents.put_licences(&root.join("usr/share/doc/leasehold"))?;
    let unit = read(&contents.source("deploy/leasehold.service"))?.replace("/usr/local/bin/", "/usr/bin/");
    write(&root.join("lib/systemd/system/leasehold.service"), unit, 0o644)?;
    copy(&contents.source("cluster.toml"), &root.join("etc/leasehold/cluster.toml"), 0o644)?;
    copy(&data.join("environment"), &root.join("etc/leasehold/environment"), 0o600)?;

    let bytes = files_below(&root)?.iter().map(|file| size(file)).sum::<Outcome<u64>>()?;
    let control = read(&data.join("control"))?
        // In Debian's order only a tilde puts a prerelease before its release.
        .replace("@VERSION@", &VERSION.replace('-', "~"))
        .replace("@ARCHITECTURE@", contents.platform.architecture())
        .replace("@GLIBC@", &glibc.to_string())
        .replace("@KIB@", &bytes.div_ceil(1024).to_string());
    write(&root.join("DEBIAN/control"), control, 0o644)?;
    for (name, mode) in [("conffiles", 0o644), ("postinst", 0o755), ("prerm", 0o755), ("postrm", 0o755)] {
        copy(&data.join(name), &root.join("DEBIAN").join(name), mode)?;
    }
    // The folders must not depend on the umask.
    execute(Command::new("find").arg(&root).args(["-type", "d", "-exec", "chmod", "u=rwx,go=rx,g-s", "{}", "+"]))?;
    execute(
        Command::new("dpkg-deb")
            .args(["--root-owner-group", "-Zgzip", "-z6", "--build"])
            .args([root, contents.packed()]),
    )
}
