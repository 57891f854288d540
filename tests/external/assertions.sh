# What scripts expect of commands. To be sourced.

# Until a command says something that has this in it: PATTERN COMMAND...
await() {
  local end=$((SECONDS + 180)) said
  until said=$("${@:2}" 2>&1 || true) && grep -qE "$1" <<< "$said"; do
    [ "$SECONDS" -lt "$end" ] || { echo "waited in vain for $1 from ${*:2}: $said" >&2; return 1; }
    sleep 0.3
  done
}

# The command has to fail, and to say this: PATTERN COMMAND...
refused() {
  local said
  ! said=$("${@:2}" 2>&1) && grep -qE "$1" <<< "$said" || { echo "${*:2}: not $1, but $said" >&2; return 1; }
}
