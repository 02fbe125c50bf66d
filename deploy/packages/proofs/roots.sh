# shellcheck shell=bash
# The proofs that run the binary in a root folder of their own. prove.sh reads this file.

# enter USER:GROUP FOLDER [VARIABLE=VALUE...] -- COMMAND...
# Runs a command below ./root, as a container engine would. Its mounts and its processes end with it.
enter() {
  local user=$1 folder=$2 variables=()
  shift 2
  while [ "$1" != -- ]; do
    variables+=("$1")
    shift
  done
  shift
  mkdir -p root/proc root/dev
  touch root/dev/null root/dev/urandom
  unshare --mount --pid --fork --kill-child --mount-proc=root/proc sh -ec '
    mount --bind /dev/null root/dev/null
    mount --bind /dev/urandom root/dev/urandom
    exec "$@"' - env -i ${variables[@]+"${variables[@]}"} "$(command -v unshare)" \
    --root=root --wd="$folder" --setuid="${user%:*}" --setgid="${user#*:}" "$@"
}

# Unpacks debootstrap and umoci into the cache. Nothing is installed into the system.
fetch_programs() {
  [ ! -d "$CACHE/programs" ] || return 0
  mkdir -p lists/partial "$CACHE"
  local apt=(apt-get --quiet=2 -o APT::Sandbox::User=root -o "Dir::State::Lists=$PWD/lists" -o "Dir::Cache=$PWD")
  "${apt[@]}" update
  "${apt[@]}" download debootstrap umoci
  for package in ./*.deb; do dpkg --extract "$package" "$CACHE/programs.new"; done
  mv "$CACHE/programs.new" "$CACHE/programs"
}

# The root holds the oldest glibc that the packages declare, and nothing else.
prove_glibc() {
  mkdir -p root/bin root/dev root/tmp
  # That glibc has no `getrandom`, so the program reads these devices.
  cp -a /dev/random /dev/urandom root/dev/
  cp -a "$COMPILER"/*-conda-linux-gnu/sysroot/{lib,lib64} root/
  cp "$COMPILER/lib/libgcc_s.so.1" root/lib64/
  tar -xzf "$PACKAGES"/leasehold-*.tar.gz --strip-components=1 -C root/bin
  enter 0:0 / -- /lib64/libc.so.6 | sed -n 1p
  enter 0:0 /tmp -- /bin/leasehold demo
}

prove_deb() {
  fetch_programs
  if [ ! -f "$CACHE/root.tar" ]; then
    DEBOOTSTRAP_DIR="$CACHE/programs/usr/share/debootstrap" unshare --mount \
      "$CACHE/programs/usr/sbin/debootstrap" --variant=minbase --include=systemd bookworm new >log || fail "$(tail log)"
    rm new/var/cache/apt/archives/*.deb
    tar -cf "$CACHE/root.new" -C new .
    mv "$CACHE/root.new" "$CACHE/root.tar"
  fi
  mkdir -p root/packages
  tar -xf "$CACHE/root.tar" -C root
  cp "$PACKAGES"/*.deb root/packages/
  commands "Debian and Ubuntu" | sed 's/^sudo //' >root/packages/commands
  cp "$SOURCES/deploy/packages/proofs/service.sh" root/packages/
  enter 0:0 / PATH=/usr/sbin:/usr/bin PACKAGES=/packages SYSTEMD_OFFLINE=1 -- bash /packages/service.sh
}

prove_image() {
  fetch_programs
  local archive=("$PACKAGES"/*.oci.tar) settings said
  skopeo inspect "oci-archive:${archive[0]}:$VERSION"
  skopeo inspect --format '{{.Os}}' "docker-archive:${archive[0]}:leasehold:$VERSION"
  tar -xf "${archive[0]}" --one-top-level=layout
  "$CACHE/programs/usr/bin/umoci" unpack --image "layout:$VERSION" bundle
  mv bundle/rootfs root
  [ "$(grep -c 'BEGIN CERTIFICATE' root/etc/ssl/certs/ca-certificates.crt)" -gt 100 ]
  grep -q '^ID=' root/etc/os-release
  [ -s root/etc/debian_version ]

  # The user, the folder, the variables and the command are those that an engine would read.
  mapfile -t settings < <(python3 -c '
import json
process = json.load(open("bundle/config.json"))["process"]
print("{uid}:{gid}".format(**process["user"]), process["cwd"], *process["env"], "--", *process["args"], sep="\n")')
  [ "${settings[0]}" = 65534:65534 ]
  # Should it serve after all, a network of its own keeps it from the machine's ports.
  export -f enter
  if said=$(timeout 60 unshare --net bash -c 'enter "$@"' - "${settings[@]}" 2>&1); then
    fail "the image served without a token"
  fi
  grep token <<<"$said" || fail "the image's refusal names no token: $said"
  enter "${settings[@]:0:${#settings[@]}-1}" demo --path /data/demo.db
  [ -s root/data/demo.db ]
}
