# shellcheck shell=bash
# Shared by the scenarios in the virtual machine.
set -Eeuo pipefail
[ -e /mnt/guest/main ] || { echo 'this changes the whole system: run it only by tests/external/install/vm' >&2; exit 2; }
trap 'echo "$0: line $LINENO failed: $BASH_COMMAND" >&2' ERR
# shellcheck source=tests/external/tools/assertions.sh
. /mnt/assertions.sh
cd /root
export STINT_CA=files/ca.pem STINT_ADDRESS=localhost:7400
[ ! -e files/admin.token ] || STINT_TOKEN=$(cat files/admin.token)
export STINT_TOKEN

# Applies the actions on standard input as a set of their own: SET
declare_set() { { echo "set = '$1'"; cat; } | stint apply - > /dev/null 2> log || { cat log >&2; return 1; }; }

# Submits a job to the host worker and prints its id: ACTION [ARGUMENT...]
submit() { stint job submit --where kind==host "$@"; }

# Runs a job on the host worker and prints its output on one line: ACTION
output_of() { submit "$1" --follow | xargs; }

# Prints a field of a job: ID JQ-FILTER
field() { stint job get "$1" --output json | jq -r "$2"; }

# UNIT PROPERTY
property() { systemctl show --value --property "$2" "$1"; }

# EXPECTED ACTUAL
same() { [ "$1" = "$2" ] || { echo "expected '$1', got '$2'" >&2; return 1; }; }

# Prints the number of jobs that have finished, among those whose action matches: PATTERN
finished() {
  stint job list --limit 200 --output json |
    jq --arg name "$1" '[.jobs[] | select((.action | test($name)) and (.status == "done" or .status == "error"))] | length'
}
