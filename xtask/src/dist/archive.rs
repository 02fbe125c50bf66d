//! Packs the archive: the binary, its licences, the settings and the systemd unit.

use super::contents::{Contents, VERSION, copy, tar};
use crate::failure::Outcome;
use crate::workspace::execute;

/// Packs `leasehold-VERSION-TARGET.tar.gz`, which holds one folder of that name.
pub fn pack(contents: &Contents) -> Outcome {
    let name = format!("leasehold-{VERSION}-{}", contents.platform.triple());
    let folder = contents.stage(&name);
    contents.put_binary(&folder)?;
    contents.put_licences(&folder)?;
    copy(&contents.source("cluster.toml"), &folder.join("cluster.example.toml"), 0o644)?;
    copy(&contents.source("deploy/leasehold.service"), &folder.join("leasehold.service"), 0o644)?;
    let archive = contents.packed().join(format!("{name}.tar.gz"));
    execute(tar(&contents.stage(""), 0).arg("-czf").arg(archive).arg(name))
}
