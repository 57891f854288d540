#!/usr/bin/env python3
"""Writes a release's CycloneDX bill of materials and its collected licences.

contents.py SBOM COPYRIGHT KIND...   with the kinds of deploy/release, and `aarch64` for its option
"""

import json
import subprocess
import sys
import tomllib
from collections.abc import Iterator
from pathlib import Path
from typing import Any
from urllib.parse import quote

# A component and its licence files.
Part = tuple[dict[str, Any], list[Path]]
NOTICES = ("LICENSE", "LICENCE", "COPYING", "COPYRIGHT", "NOTICE")
IMAGE_PACKAGES = ("busybox-static", "ca-certificates", "libc6", "libgcc-s1", "tini")
COMMON_LICENSES = Path("/usr/share/common-licenses")


def main(sbom: str, notices: str, *kinds: str) -> None:
    parts = [*crates(), *other_parts(set(kinds))]
    version = tomllib.loads(Path("Cargo.toml").read_text())["workspace"]["package"]["version"]
    document = {
        "bomFormat": "CycloneDX",
        "specVersion": "1.5",
        "version": 1,
        "metadata": {"component": {"type": "application", "name": "stint", "version": version}},
        "components": [component for component, _ in parts],
    }
    Path(sbom).write_text(json.dumps(document, indent=2) + "\n")

    holders = {Path("LICENSE").read_bytes(): ["stint"]}
    for component, files in parts:
        holder = f"{component['name']} {component.get('version', '')}".strip()
        for file in files:
            holders.setdefault(file.read_bytes(), []).append(holder)
    # Debian's copyright notices only refer to these texts.
    for name in ["GPL-2", "GPL-3", "LGPL-2.1"] if "image" in kinds else []:
        holders.setdefault((COMMON_LICENSES / name).read_bytes(), []).append(name)
    Path(notices).write_bytes(b"\n".join(f"== {', '.join(who)}\n\n".encode() + text for text, who in holders.items()))


def crates() -> Iterator[Part]:
    """Returns the linked crates. Cargo's metadata also lists those that only tests and build scripts use."""
    tree = said("cargo", "tree", "--locked", "-p", "stint", "--edges", "normal,no-proc-macro", "--prefix", "none")
    linked = {tuple(line.split()[:2]) for line in tree.splitlines()}
    host = said("rustc", "--print", "host-tuple")
    metadata = json.loads(said("cargo", "metadata", "--locked", "--format-version", "1", "--filter-platform", host))
    packages = {(package["name"], package["version"]): package for package in metadata["packages"]}
    for locked in tomllib.loads(Path("Cargo.lock").read_text())["package"]:
        name, version = locked["name"], locked["version"]
        if "source" not in locked or (name, f"v{version}") not in linked:
            continue
        package = packages[name, version]
        component = {
            "type": "library",
            "name": name,
            "version": version,
            "purl": f"pkg:cargo/{name}@{quote(version)}",
            "licenses": [{"expression": " OR ".join(map(str.strip, package["license"].split("/")))}],
            "hashes": [{"alg": "SHA-256", "content": locked["checksum"]}],
        }
        # The licences of C libraries that a crate bundles are one directory deeper.
        root = Path(package["manifest_path"]).parent
        files = sorted([*root.glob("*"), *root.glob("*/*")])
        yield component, [file for file in files if file.name.upper().startswith(NOTICES) and file.is_file()]


def other_parts(kinds: set[str]) -> Iterator[Part]:
    yield {"type": "library", "name": "rust-std", "version": said("rustc", "-V").split()[1]}, []
    if "image" in kinds:
        yield from (debian(name, "in the image") for name in IMAGE_PACKAGES)
    if kinds & {"static", "aarch64"}:
        musl = {"type": "library", "name": "musl", "description": "in the static programs, as rust-std has it"}
        yield musl, [Path("/usr/share/doc/musl/copyright")]
    if kinds & {"archive", "deb", "rpm", "static"}:
        mdbook = {"type": "library", "name": "mdbook", "description": "the scripts and styles of the HTML manual"}
        mdbook["version"] = said("mdbook", "--version").split()[1].removeprefix("v")
        yield mdbook, [COMMON_LICENSES / "MPL-2.0"]


def debian(name: str, where: str) -> Part:
    # A host that cross-compiles has libc6 for two architectures, in one version.
    version = said("dpkg-query", "-W", "-f", "${Version} ", name).split()[0]
    purl = f"pkg:deb/debian/{name}@{quote(version)}"
    component = {"type": "library", "name": name, "version": version, "purl": purl, "description": where}
    return component, [Path("/usr/share/doc", name, "copyright")]


def said(*command: str) -> str:
    return subprocess.check_output(command, text=True).strip()


if __name__ == "__main__":
    main(*sys.argv[1:])
