#!/usr/bin/env bash
# Runs three replicas on this host, each with its own configuration and data directory, just as three
# hosts would. It serves as an example; `stint dev` is simpler for everyday use.
#
#   deploy/local/three-replicas.sh [DIRECTORY]
#
# The cluster is stored in DIRECTORY (default: ./stint-local) and resumes when the script is run again.
# Ctrl-C stops it. STINT sets the path of the binary, and PORT the first of six ports.
set -euo pipefail

stint=${STINT:-stint}
port=${PORT:-7410}
dir=${1:-stint-local}

mkdir -p "$dir"
cd "$dir"
ids=(00000000000a 00000000000b 00000000000c)

# Generate a unique cluster id on the first run.
[ -f cluster-id ] || od -An -N16 -tx1 /dev/urandom | tr -d ' \n' > cluster-id

# Every replica's configuration has the same member list.
members() {
  for i in 0 1 2; do
    printf '[[cluster.members]]\nid = "%s"\nclient_address = "127.0.0.1:%d"\npeer_address = "127.0.0.1:%d"\n\n' \
      "${ids[i]}" $((port + i)) $((port + 3 + i))
  done
}

for i in 0 1 2; do
  cat > "${ids[i]}.toml" <<TOML
[replica]
id = "${ids[i]}"
data_dir = "${ids[i]}"
client_address = "127.0.0.1:$((port + i))"
peer_address = "127.0.0.1:$((port + 3 + i))"

[cluster]
id = "$(cat cluster-id)"

$(members)

[worker]
# All replicas stop together, so no majority would be left to record the results of jobs.
finish_limit = "0s"
capacity = { scan = 1 }

[actions.hello]
command = ["echo", "hello, {param:name}"]
TOML
  # Initialize each data directory once. The first replica generates the administrator's token.
  if [ ! -d "${ids[i]}" ]; then
    if [ "$i" = 0 ]; then
      "$stint" init --config "${ids[i]}.toml" --admin-token-file admin.token
    else
      "$stint" init --config "${ids[i]}.toml"
    fi
  fi
done

pids=()
stop() {
  trap - EXIT
  [ "${#pids[@]}" = 0 ] || kill "${pids[@]}" 2>/dev/null || true
  wait
}
trap stop EXIT
trap 'exit 0' INT TERM

for id in "${ids[@]}"; do
  "$stint" serve --config "$id.toml" 2>> "$id.log" &
  pids+=($!)
done

# Requests fail until a leader is elected and the first token is committed.
addresses=127.0.0.1:$port,127.0.0.1:$((port + 1)),127.0.0.1:$((port + 2))
export STINT_ADDRESS=$addresses
for try in $(seq 300); do
  if "$stint" --token-file admin.token job list >/dev/null 2>&1; then break; fi
  [ "$try" != 300 ] || { echo "the cluster is not responding; see $PWD/*.log" >&2; exit 1; }
  sleep 0.2
done
"$stint" --token-file admin.token cluster status

cat <<TEXT

The cluster is running. In another terminal:

  export STINT_ADDRESS=$addresses
  $stint --token-file $PWD/admin.token job submit hello -p name=world
  $stint --token-file $PWD/admin.token job list
TEXT

# Run until Ctrl-C, or until a replica exits.
wait -n "${pids[@]}" || true
echo "a replica exited; see $PWD/*.log" >&2
exit 1
