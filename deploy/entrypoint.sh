#!/usr/bin/env bash
# The image's entrypoint: entrypoint.sh [--watch=CHECK] ROLE ARGUMENT…
# surecount/cluster/container/roles.py lists the roles.
#
# A server runs as this shell's child, in its own process group. It gets SIGTERM and SIGINT from this shell. When it
# ends, this shell kills the rest of the group and exits with the server's exit code. Without that, the Python workers
# of a killed TaskManager would keep memory and ports.
#
# Docker restarts a container that has ended, but not an unhealthy one. So --watch kills a server that stays out of
# service. CHECK has the arguments of the role `health`, separated by blanks.
set -euo pipefail

project=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
python=$project/.venv/bin/python
# Use the code beside this script, not a package in the caller's folder.
export PYTHONPATH=$project${PYTHONPATH:+:$PYTHONPATH}

check=
if [[ ${1-} == --watch=* ]]; then
    check=${1#--watch=}
    shift
fi

case ${1-} in
surecount) [[ $check ]] || exec "$python" -P -m surecount.cluster.container "$@" ;;
health) exec "$python" -P -m surecount.cluster.container.health "${@:2}" ;;
esac

set -m # a child leads a process group
"$python" -P -m surecount.cluster.container "$@" &
server=$!
trap 'kill -TERM "$server" 2>/dev/null || true' TERM INT
watchdog=
if [[ $check ]]; then
    "$python" -P -m surecount.cluster.container.watchdog "$server" "$check" &
    watchdog=$!
fi

while kill -0 "$server" 2>/dev/null; do
    wait "$server" || true # also returns at every signal
done
code=0
wait "$server" || code=$?
kill -KILL -- "-$server" $watchdog 2>/dev/null || true
exit "$code"
