# A canary of `stint cluster drill`. It sleeps, and reports to the drill that it is alive. It acts on nothing that it receives.
# shellcheck shell=sh

report() {
  read -r uptime _ </proc/uptime || uptime=0.00
  echo "$DRILL_KEY $STINT_JOB_ID $STINT_LEASE $STINT_WORKER_ID $STINT_PARAM_NAME ${STINT_SCHEDULED_AT:--} $uptime $1"
}

work() {
  trap '' PIPE
  left=$STINT_PARAM_BEATS
  while [ "$left" -gt 0 ]; do
    report alive
    sleep 0.5
    left=$((left - 1))
  done
  report completed
}

send() {
  exec 3>&-
  if command -v bash >/dev/null; then
    exec bash -c 'exec cat >"/dev/tcp/$DRILL_HOST/$DRILL_PORT"'
  fi
  exec nc "$DRILL_HOST" "$DRILL_PORT" >/dev/null
}

# Only `work` keeps the pipe to `cat` open, so the job ends on time even if a firewall stalls `send`.
run() {
  { work 2>/dev/null | send & } 3>&1 >&2 | cat
}

if [ -z "${STINT_CONCURRENCY-}" ]; then
  echo "started $STINT_LEASE"
  run
  echo completed >"$STINT_RESULT"
  exit
fi

# Each canary of a shared process is a subshell. It is short enough to ignore an abort.
while read -r message; do
  case $message in '{"abort"'*)
    lease=${message#*:\"}
    echo "stopping ${lease%%\"*}" >&4
    continue
    ;;
  esac
  (
    for name in JOB_ID LEASE PARAM_NAME PARAM_BEATS SCHEDULED_AT; do
      value=${message#*\""STINT_$name"\":\"}
      [ "$value" = "$message" ] || export "STINT_$name=${value%%\"*}"
    done
    printf 'out %s %s\nstarted %s\n' "$STINT_LEASE" $((${#STINT_LEASE} + 9)) "$STINT_LEASE" >&4
    run
    printf 'end %s 0 10\ncompleted\n' "$STINT_LEASE" >&4
  ) &
done 4>&0
