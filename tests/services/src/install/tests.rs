//! Fetches on made-up systems, from a repository in a folder.

use super::*;
use std::process::Command;

/// Makes a system whose only source has Redis in Debian's layout: the server is a link into `redis-tools`.
const SYSTEM: &str = r#"
umask 022
mkdir -p etc/apt var/lib/dpkg mirror
echo "deb [trusted=yes] copy:$PWD/mirror ./" >etc/apt/sources.list
cd mirror
mkdir -p redis-server/usr/bin redis-tools/usr/bin libbase/usr/lib
ln -s redis-check-rdb redis-server/usr/bin/redis-server
printf '#!/bin/sh\necho Redis server v=7.1.0\n' >redis-tools/usr/bin/redis-check-rdb
chmod +x redis-tools/usr/bin/redis-check-rdb
touch libbase/usr/lib/base
pack() {
    mkdir "$1/DEBIAN"
    printf 'Package: %s\nVersion: 2\nArchitecture: all\nMaintainer: a\nDescription: a\n%b' "$@" >"$1/DEBIAN/control"
    dpkg-deb --build "$1" >&2
    cat "$1/DEBIAN/control"
    printf 'Filename: ./%s\nSize: %s\nSHA256: %.64s\n\n' "$1.deb" "$(wc -c <"$1.deb")" "$(sha256sum "$1.deb")"
}
{
    pack redis-server 'Depends: redis-tools (= 2)\n'
    pack redis-tools 'Depends: libbase (>= 2)\n'
    pack libbase
} >Packages
"#;

#[test]
fn a_server_is_fetched_whole_whatever_is_installed() {
    if !Path::new("/usr/bin/apt-get").exists() {
        // The next test covers such a machine.
        return;
    }
    let system = tempfile::tempdir().unwrap();
    let system = system.path();
    let made = Command::new("sh").args(["-ec", SYSTEM]).current_dir(system).output().unwrap();
    assert!(made.status.success(), "{made:?}");
    // One dead source must not stop the others.
    fs::create_dir(system.join("etc/apt/sources.list.d")).unwrap();
    let dead = format!("deb [trusted=yes] copy:{}/gone ./\n", system.display());
    fs::write(system.join("etc/apt/sources.list.d/dead.list"), dead).unwrap();

    for (version, selection) in [(2, "install"), (1, "install"), (1, "hold"), (3, "install")] {
        let rest = format!("Status: {selection} ok installed\nArchitecture: all\nVersion: {version}\n");
        let status = format!(
            "Package: redis-tools\n{rest}\nPackage: libbase\n{rest}\n\
             Package: other\n{rest}Depends: redis-tools (= {version})\n"
        );
        fs::write(system.join("var/lib/dpkg/status"), status).unwrap();
        let directory = tempfile::tempdir().unwrap();
        let fetched = Kind::Redis.fetch(system, directory.path()).unwrap_or_else(|error| panic!("{rest}{error}"));
        assert_eq!(fetched.version, Version { major: 7, minor: 1 });
        assert_eq!(directory.path().join("redis/usr/lib/base").exists(), version < 2, "only an old library is fetched");
    }
}

#[test]
fn without_apt_the_error_names_what_to_install() {
    let empty = tempfile::tempdir().unwrap();
    let error = Kind::Valkey.fetch(empty.path(), empty.path()).unwrap_err().to_string();
    assert!(error.contains("this machine has no apt"), "{error}");
    assert!(error.ends_with("Install Valkey 8.0 or later, and put the folder of `valkey-server` on the PATH."));
}
