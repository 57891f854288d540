# Starts three replicas for a third-party client. Source this file. Needs $stint, and sets $work (a temporary
# directory) and $base (the first replica's port).
work=$(mktemp -d)
base=$((11000 + $$ % 1500 * 6)) # six ports: those of the next process are others, and those of `cargo test` are higher
coproc cluster { exec "$stint" dev --data-dir "$work/data" --client-port "$base" --peer-port $((base + 3)) 2>&1; }
pid=$cluster_PID
trap 'kill -INT "$pid" 2>/dev/null; wait "$pid" 2>/dev/null || true; rm -rf "$work"' EXIT
ready=
while read -r -t 60 line <&"${cluster[0]}"; do
  case $line in *'Ctrl-C'*) ready=1; break ;; esac
  echo "$line"
done
[ -n "$ready" ] || { echo "the cluster did not start" >&2; exit 1; }
