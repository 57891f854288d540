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

# Builds stint's image like a release's, and an application's image without stint. Both get the program's libraries.
# $work/node gets the stripped programs in `bin`, and both images in `images`: PROGRAM
build_images() {
  local node=${work:?}/node root=$work/node/root tool
  mkdir -p "$root"/{bin,etc/stint,app,usr/local/bin,var/lib/stint} "$node"/{bin,images,context}
  install -d -m 1777 "$root/tmp"
  { ldd "$1" || true; } | awk '/\(0x/ && $(NF - 1) ~ /^\// { print $(NF - 1) }' | xargs -r cp --parents -t "$root"
  cp /bin/busybox "$root/bin"
  for tool in $(busybox --list); do [ "$tool" = busybox ] || ln -s busybox "$root/bin/$tool"; done
  printf '#!/bin/sh\necho "$DATABASE_URL as $(id -u)"\n' | install /dev/stdin "$root/app/invoices"
  tar -c -C "$root" . | docker import --change 'ENV PATH=/app:/bin' - shop > /dev/null
  install -s "$1" "$node/bin/stint"
  install -s "$1-guardian" "$node/bin/stint-guardian"
  ln "$node"/bin/* "$root/usr/local/bin"
  install /usr/bin/tini-static "$root/usr/local/bin/tini"
  printf '%s\n' root:x:0:0::/:/bin/sh stint:x:10001:10001::/var/lib/stint:/bin/sh > "$root/etc/passwd"
  printf '%s\n' root:x:0: stint:x:10001: > "$root/etc/group"
  install -d -m 0700 -o 10001 -g 10001 "$root/var/lib/stint"
  tar -cf "$node/context/root.tar" -C "$root" --exclude ./app .
  cp deploy/packing/Dockerfile "$node/context"
  docker build --quiet --tag stint "$node/context" > /dev/null
  docker save --output "$node/images/stint.tar" stint shop
}
