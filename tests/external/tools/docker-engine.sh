# Starts a Docker engine for one script. Source this file from the repository's root. Sets $work (a temporary
# directory) and DOCKER_HOST.
work=$(mktemp -d)
trap 'tests/external/tools/docker-engine stop "$work/engine"; rm -rf --one-file-system "$work"' EXIT
DOCKER_HOST=$(tests/external/tools/docker-engine start "$work/engine")
export DOCKER_HOST DOCKER_BUILDKIT=0
