# Starts the server of a peer, and then the program that measures it.
#
# Usage: offline.sh restate|temporal PROGRAM [SCRIPT] SETTING COUNT FIGURES FOLDER
#
# It must be the first process of namespaces of its own. The loopback interface is then the only network, every port is
# free, and the server ends with the program.

set -eu
[ $$ = 1 ] || { echo "start this script with \`bench peers\`" >&2; exit 2; }
ip link set lo up
peers=$(dirname "$0")
server=$1
shift

read_last_four() {
    shift $(($# - 4))
    setting=$1
    folder=$4
}
read_last_four "$@"

# At its start Restate asks GitHub for the latest release, and no setting turns that off.
restate() {
    export RESTATE_DISABLE_TELEMETRY=true RESTATE_ADVERTISED_HOST=127.0.0.1 RESTATE_LOG_FILTER=error
    if [ "$setting" = fastest ]; then
        export RESTATE_DEFAULT_NUM_PARTITIONS=1 RESTATE_DEFAULT_JOURNAL_RETENTION=0s
        export RESTATE_WORKER__INVOKER__CONCURRENT_INVOCATIONS_LIMIT=256
    fi
    exec "$peers"/node_modules/@restatedev/restate-server-linux-*/bin/restate-server \
        --no-logo --listen-mode=tcp --bind-ip=127.0.0.1 --base-dir="$folder"
}

temporal() {
    export HOME="$folder" TEMPORAL_VERSION_CHECK_DISABLED=1
    if [ "$setting" = fastest ]; then
        set -- --sqlite-pragma journal_mode=WAL --sqlite-pragma synchronous=FULL
    fi
    exec "$peers/conda/temporal/bin/temporal" server start-dev --headless --ip 127.0.0.1 --log-level error \
        --db-filename "$folder/temporal.db" --dynamic-config-value frontend.enableServerVersionCheck=false "$@"
}

case $server in
    restate) restate & ;;
    temporal) temporal & ;;
    *) echo "no server is named $server" >&2; exit 2 ;;
esac
exec "$@"
