#!/usr/bin/env python3
"""Converts `docker save` output to a reproducible OCI archive. Arguments: SAVED OUTPUT VERSION GZIP_LEVEL.

Docker writes timestamps and container ids into images, and has no OCI layout before version 25.
The result also includes manifest.json, so that those versions can load it.
"""

import gzip
import hashlib
import io
import json
import os
import sys
import tarfile
import time
from typing import IO

EPOCH = int(os.environ["SOURCE_DATE_EPOCH"])
MEDIA = "application/vnd.oci.image."


def main(source: str, output: str, version: str, level: str) -> None:
    with tarfile.open(source) as saved:
        (image,) = json.load(member(saved, "manifest.json"))
        built = json.load(member(saved, image["Config"]))
        layers = [timeless(member(saved, name)) for name in image["Layers"]]
    packed = [gzip.compress(layer, int(level), mtime=0) for layer in layers]
    created = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(EPOCH))
    config = encoded(
        {
            "created": created,
            "architecture": built["architecture"],
            "os": built["os"],
            "config": {key: value for key, value in built["config"].items() if value and key != "Image"},
            "rootfs": {"type": "layers", "diff_ids": [digest(layer) for layer in layers]},
            "history": [{"created": created, "created_by": "deploy/release"} for _ in layers],
        }
    )
    manifest = encoded(
        {
            "schemaVersion": 2,
            "mediaType": MEDIA + "manifest.v1+json",
            "config": described(config, "config.v1+json"),
            "layers": [described(layer, "layer.v1.tar+gzip") for layer in packed],
        }
    )
    tags = [version, "latest"]
    named = [described(manifest, "manifest.v1+json") | {"annotations": names(tag)} for tag in tags]
    former = {"Config": path(config), "RepoTags": [f"stint:{tag}" for tag in tags], "Layers": list(map(path, packed))}
    files = {path(blob): blob for blob in [config, manifest, *packed]} | {
        "oci-layout": encoded({"imageLayoutVersion": "1.0.0"}),
        "index.json": encoded({"schemaVersion": 2, "manifests": named}),
        "manifest.json": encoded([former]),
    }
    with tarfile.open(output, "w") as archive:
        for name, content in sorted(files.items()):
            entry = tarfile.TarInfo(name)
            entry.size, entry.mtime = len(content), EPOCH
            archive.addfile(entry, io.BytesIO(content))


def timeless(layer: IO[bytes]) -> bytes:
    result = io.BytesIO()
    with tarfile.open(fileobj=layer) as old, tarfile.open(fileobj=result, mode="w") as new:
        for entry in sorted(old, key=lambda entry: entry.name):
            entry.mtime, entry.uname, entry.gname, entry.pax_headers = EPOCH, "", "", {}
            new.addfile(entry, old.extractfile(entry) if entry.isfile() else None)
    return result.getvalue()


def member(archive: tarfile.TarFile, name: str) -> IO[bytes]:
    return archive.extractfile(name) or sys.exit(f"{name} in the saved image is not a file")


def names(tag: str) -> dict[str, str]:
    return {"org.opencontainers.image.ref.name": tag, "io.containerd.image.name": f"docker.io/library/stint:{tag}"}


def described(blob: bytes, kind: str) -> dict[str, object]:
    return {"mediaType": MEDIA + kind, "digest": digest(blob), "size": len(blob)}


def encoded(value: object) -> bytes:
    return json.dumps(value, sort_keys=True).encode()


def digest(blob: bytes) -> str:
    return "sha256:" + hashlib.sha256(blob).hexdigest()


def path(blob: bytes) -> str:
    return "blobs/" + digest(blob).replace(":", "/")


if __name__ == "__main__":
    main(*sys.argv[1:])
