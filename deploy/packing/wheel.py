#!/usr/bin/env python3
"""Packs the programs as the wheel stint-bin, which pip installs into an environment's `bin`.

wheel.py PROGRAMS LICENSES OUTPUT VERSION PLATFORM[.PLATFORM...] COMPRESSION_LEVEL
"""

import base64
import hashlib
import sys
import zipfile
from pathlib import Path


def main(programs: str, licenses: str, output: str, version: str, platforms: str, level: str) -> None:
    version = version.replace("-", "")
    name = f"stint_bin-{version}"
    tags = "".join(f"Tag: py3-none-{platform}\n" for platform in platforms.split("."))
    summary = "The programs of stint, a distributed job scheduler"
    files = {f"{name}.data/scripts/{each}": Path(programs, each).read_bytes() for each in ("stint", "stint-guardian")}
    for file, text in {
        "licenses/copyright": Path(licenses).read_text(encoding="utf-8"),
        "METADATA": f"Metadata-Version: 2.1\nName: stint-bin\nVersion: {version}\nSummary: {summary}\n",
        "WHEEL": f"Wheel-Version: 1.0\nGenerator: stint\nRoot-Is-Purelib: false\n{tags}",
    }.items():
        files[f"{name}.dist-info/{file}"] = text.encode()
    record = "".join(f"{path},sha256={digest(data)},{len(data)}\n" for path, data in files.items())
    files[f"{name}.dist-info/RECORD"] = f"{record}{name}.dist-info/RECORD,,\n".encode()
    with zipfile.ZipFile(Path(output, f"{name}-py3-none-{platforms}.whl"), "w") as wheel:
        for path, data in files.items():
            # The default date is constant, which makes the wheel reproducible.
            entry = zipfile.ZipInfo(path)
            entry.external_attr = (0o100755 if "/scripts/" in path else 0o100644) << 16
            wheel.writestr(entry, data, zipfile.ZIP_DEFLATED, int(level))


def digest(data: bytes) -> str:
    return base64.urlsafe_b64encode(hashlib.sha256(data).digest()).rstrip(b"=").decode()


if __name__ == "__main__":
    main(*sys.argv[1:])
