//! Packs the container image as an OCI archive of one layer. It needs no container engine.
//!
//! The image has no entry point and no shell. It contains glibc and `libgcc_s` from the build machine, with their
//! versions and that machine's OS release files for vulnerability scanners. Rebuild it when these libraries get
//! security updates. Mozilla's root certificates are in `/etc/ssl/certs/ca-certificates.crt`.

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::{Value, json};

use super::contents::{Contents, LICENCE, VERSION, copy, sha256, size, tar, write};
use crate::failure::{During, Outcome};
use crate::workspace::{execute, output};

const USER: u32 = 65534;

/// The Debian packages whose libraries the image takes from this machine.
const LIBRARY_PACKAGES: [&str; 2] = ["libc6", "libgcc-s1"];

/// The files that name the system of those packages. Scanners skip the packages without them.
const RELEASE_FILES: [&str; 3] = ["etc/os-release", "etc/debian_version", "etc/lsb-release"];

/// Packs `leasehold-VERSION-ARCHITECTURE.oci.tar`.
pub fn pack(contents: &Contents) -> Outcome {
    let (image, architecture) = (contents.stage("image"), contents.platform.architecture());
    let layer = contents.stage("layer.tar");
    write_layer(contents, &layer)?;
    let config = json!({
        "os": "linux",
        "architecture": architecture,
        "rootfs": {"type": "layers", "diff_ids": [format!("sha256:{}", sha256(&layer)?)]},
        "config": {
            // No entry point, so that `command: [leasehold, serve]` means the same to Compose and to Kubernetes.
            "Cmd": ["leasehold", "serve"],
            "Env": ["PATH=/usr/local/bin", "LEASEHOLD_HTTP__LISTEN=0.0.0.0:7420"],
            "User": format!("{USER}:{USER}"),
            "WorkingDir": "/data",
            "Volumes": {"/data": {}},
            "ExposedPorts": {"7420/tcp": {}},
            "Labels": {"org.opencontainers.image.version": VERSION, "org.opencontainers.image.licenses": LICENCE},
        },
    });
    execute(Command::new("gzip").arg("--no-name").arg(&layer))?;
    let layer = add_blob(&image, &layer.with_extension("tar.gz"), "layer.v1.tar+gzip")?;
    let config = add_json(&image, &config, "config.v1+json")?;
    let manifest = json!({
        "schemaVersion": 2,
        "mediaType": media_type("manifest.v1+json"),
        "config": config,
        "layers": [layer],
    });
    let mut manifest = add_json(&image, &manifest, "manifest.v1+json")?;
    manifest["annotations"] = json!({
        "org.opencontainers.image.ref.name": VERSION,
        "io.containerd.image.name": format!("docker.io/library/leasehold:{VERSION}"),
    });
    // Docker's older image store reads only `manifest.json`.
    let tags = [format!("leasehold:{VERSION}")];
    for (name, value) in [
        ("oci-layout", json!({"imageLayoutVersion": "1.0.0"})),
        ("index.json", json!({"schemaVersion": 2, "manifests": [manifest]})),
        ("manifest.json", json!([{"Config": blob_path(&config), "RepoTags": tags, "Layers": [blob_path(&layer)]}])),
    ] {
        write(&image.join(name), value.to_string(), 0o644)?;
    }
    let archive = contents.packed().join(format!("leasehold-{VERSION}-{architecture}.oci.tar"));
    execute(tar(&image, 0).arg("-cf").arg(archive).args(["oci-layout", "index.json", "manifest.json", "blobs"]))
}

/// Writes the image's files as a tar file.
fn write_layer(contents: &Contents, layer: &Path) -> Outcome {
    let root = contents.stage("root");
    contents.put_binary(&root.join("usr/local/bin"))?;
    contents.put_licences(&root.join("usr/share/doc/leasehold"))?;
    let libraries =
        output(Command::new("ldd").arg(root.join("usr/local/bin/leasehold")).env_remove("LD_LIBRARY_PATH"))?;
    for library in libraries.split_whitespace().filter_map(|word| word.strip_prefix('/')) {
        copy(&Path::new("/").join(library), &root.join(library), 0o755)?;
    }
    for package in LIBRARY_PACKAGES {
        let copyright = format!("usr/share/doc/{package}/copyright");
        copy(&Path::new("/").join(&copyright), &root.join(copyright), 0o644)?;
        // Scanners for vulnerabilities read the versions from here.
        let name = format!("{package}:{}", contents.platform.architecture());
        let status = output(Command::new("dpkg-query").args(["--status", &name]))?;
        write(&root.join("var/lib/dpkg/status.d").join(package), status, 0o644)?;
    }
    // Ubuntu has `lsb-release`, and Debian does not.
    for file in RELEASE_FILES.into_iter().filter(|file| Path::new("/").join(file).exists()) {
        copy(&Path::new("/").join(file), &root.join(file), 0o644)?;
    }
    // This machine's own bundle may hold private authorities.
    copy(&contents.tools.join("ssl/cacert.pem"), &root.join("etc/ssl/certs/ca-certificates.crt"), 0o644)?;
    write(&root.join("etc/passwd"), format!("nobody:x:{USER}:{USER}::/data:/sbin/nologin\n"), 0o644)?;
    write(&root.join("etc/group"), format!("nogroup:x:{USER}:\n"), 0o644)?;
    write(&root.join("etc/nsswitch.conf"), "hosts: files dns\n", 0o644)?;
    execute(tar(&root, 0).arg("-cf").arg(layer).arg("."))?;
    for (folder, owner, mode) in [("./data", USER, "--mode=755"), ("./tmp", 0, "--mode=1777")] {
        fs::create_dir(root.join(folder)).during(folder)?;
        execute(tar(&root, owner).args([mode, "-rf"]).arg(layer).arg(folder))?;
    }
    Ok(())
}

fn add_json(image: &Path, value: &Value, kind: &str) -> Outcome<Value> {
    let file = image.join("blob");
    write(&file, value.to_string(), 0o644)?;
    add_blob(image, &file, kind)
}

/// Moves a file among the blobs, and returns its descriptor.
fn add_blob(image: &Path, file: &Path, kind: &str) -> Outcome<Value> {
    let digest = format!("sha256:{}", sha256(file)?);
    let descriptor = json!({"mediaType": media_type(kind), "digest": digest, "size": size(file)?});
    fs::create_dir_all(image.join("blobs/sha256")).during(image.display())?;
    fs::rename(file, image.join(blob_path(&descriptor))).during(file.display())?;
    Ok(descriptor)
}

fn blob_path(descriptor: &Value) -> String {
    format!("blobs/{}", descriptor["digest"].as_str().unwrap_or_default().replace(':', "/"))
}

fn media_type(kind: &str) -> String {
    format!("application/vnd.oci.image.{kind}")
}
