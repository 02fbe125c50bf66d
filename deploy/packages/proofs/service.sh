#!/usr/bin/env bash
# Installs, uses, reinstalls and purges the Debian package inside a new root. No systemd runs there.
set -euxo pipefail

as_service() {
  setpriv --reuid=leasehold --regid=leasehold --init-groups "$@"
}

bash -eu /packages/commands
systemctl is-enabled leasehold
systemd-analyze verify --man=no leasehold.service
[ "$(stat --format=%a /etc/leasehold/environment)" = 600 ]

install -d -o leasehold /var/lib/leasehold
cd /var/lib/leasehold
as_service leasehold demo

# The unit's own command starts with the packed settings, and stores where the manual says.
read -ra start < <(sed -n 's/^ExecStart=//p' /lib/systemd/system/leasehold.service)
read -rt 60 address < <(LEASEHOLD_HTTP__LISTEN=127.0.0.1:0 as_service "${start[@]}" --json)
[[ $address = *127.0.0.1:* ]]

echo '# An edit' >>/etc/leasehold/cluster.toml
dpkg --install /packages/*.deb
grep -q '# An edit' /etc/leasehold/cluster.toml
dpkg --purge leasehold
[ ! -e /etc/leasehold ]
[ ! -L /etc/systemd/system/multi-user.target.wants/leasehold.service ]
[ -f /var/lib/leasehold/leasehold.db ]
