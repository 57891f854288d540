# Assertions about commands. Source this file.

# Waits until a command's output matches: PATTERN COMMAND...
await() {
  local end=$((SECONDS + 180)) said
  until said=$("${@:2}" 2>&1 || true) && grep -qE "$1" <<< "$said"; do
    [ "$SECONDS" -lt "$end" ] || { echo "timed out waiting for $1 from ${*:2}: $said" >&2; return 1; }
    sleep "${POLL_SECONDS:-0.3}"
  done
}

# Asserts that a command fails with matching output: PATTERN COMMAND...
refused() {
  local said
  ! said=$("${@:2}" 2>&1) && grep -qE "$1" <<< "$said" || { echo "${*:2}: not $1, but $said" >&2; return 1; }
}
