# An engine for one script. To be sourced in the root of the repository; sets $work (a directory that is removed in
# the end) and DOCKER_HOST.
work=$(mktemp -d)
trap 'tests/external/docker-engine stop "$work/engine"; rm -rf --one-file-system "$work"' EXIT
DOCKER_HOST=$(tests/external/docker-engine start "$work/engine")
export DOCKER_HOST DOCKER_BUILDKIT=0
