# Images and machines on a test's Docker engine. Source this file from the repository's root, after assertions.sh.

import_debian() {
  local base
  base=$(tests/external/tools/debian-image)
  docker import "$base" debian > /dev/null
}

# Starts systemd in a container of that image: NAME [OPTIONS OF docker run]
boot_debian() {
  # systemd needs the cgroups below its container, and permission to create the mounts that confine units.
  docker run --detach --name "$@" --env container=docker --workdir /root --tmpfs /run \
    --cgroupns private --cap-add SYS_ADMIN --security-opt apparmor=unconfined debian \
    sh -c 'findmnt -Rnlo TARGET /sys/fs/cgroup | xargs -n 1 mount -o remount,bind,rw && exec /lib/systemd/systemd --unit=basic.target' \
    > /dev/null
  await 'running|degraded' docker exec "$1" systemctl is-system-running
}

# Builds stint's image like a release's, and an application's image without stint or a C library. $work/node gets the
# stripped programs in `bin`, and both images in `images`: PROGRAM
build_images() {
  local node=${work:?}/node root=$work/node/root
  mkdir -p "$root"/{bin,app} "$node"/{bin,images}
  cp /bin/busybox "$root/bin"
  chroot "$root" /bin/busybox --install -s /bin
  printf '#!/bin/sh\necho "$DATABASE_URL as $(id -u)"\n' | install /dev/stdin "$root/app/invoices"
  # This ends every program that loads it, as does a library that needs a newer glibc.
  cc -shared -xc -o "$root/app/preload.so" - <<< 'void _exit(int); __attribute__((constructor)) void end(void) { _exit(1); }'
  tar -c -C "$root" . | docker import --change 'ENV PATH=/app:/bin LD_PRELOAD=/app/preload.so' - shop > /dev/null
  install -s "$1" "$node/bin/stint"
  install -s "$1-guardian" "$node/bin/stint-guardian"
  deploy/packing/image "$node/bin" "$node/context"
  docker build --quiet --tag stint "$node/context" > /dev/null
  docker save --output "$node/images/stint.tar" stint shop
}
