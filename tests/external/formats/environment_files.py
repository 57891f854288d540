"""Compares what a job gets from generated environment files with what the host's systemd reads from them.

    environment_files.py STINT ADDRESS [FILES [SEED]]

The cluster at ADDRESS must run on this host, and gets the set `environment-files`.
"""

import ctypes
import glob
import json
import random
import re
import subprocess
import sys
import tempfile
from itertools import count, takewhile
from pathlib import Path

PIECES = [*"\"\"''\\\\$`#;=&  \t", "a", "b7", "é", "\n", "\\\n", "${V0}"]
STARTS = ["V{}=", "V{}=", "V{}=", " V{} = ", "export V{}=", "#V{}=", "; ", "V{}", ""]
# Version 254 stopped continuing a comment after a backslash.
CONTINUED_COMMENT = re.compile(r"^[ \t]*[#;].*\\$", re.MULTILINE)


def read_by_systemd(library: ctypes.CDLL, file: Path) -> dict[str, str]:
    found = ctypes.POINTER(ctypes.c_char_p)()
    if library.load_env_file(None, bytes(file), ctypes.byref(found)) < 0:
        sys.exit(f"systemd cannot read {file.read_text()!r}")
    if not found:
        return {}
    library.strv_env_clean_with_callback(found, None, None)
    return dict(entry.decode().split("=", 1) for entry in takewhile(bool, (found[at] for at in count())))


def generate(chooser: random.Random) -> str:
    def line() -> str:
        start = chooser.choice(STARTS).format(chooser.randrange(4))
        return start + "".join(chooser.choices(PIECES, k=chooser.randrange(7)))

    texts = ("\n".join(line() for _ in range(4)) + chooser.choice(["", "\n"]) for _ in range(100))
    return next(text for text in texts if not CONTINUED_COMMENT.search(text))


def main(program: str, address: str, files: str = "300", seed: str = "1") -> None:
    def stint(*words: str, text: str = "") -> str:
        return subprocess.check_output(
            [program, "--address", address, *words], input=text, text=True, stderr=subprocess.STDOUT
        )

    library = ctypes.CDLL(glob.glob("/usr/lib/*/systemd/libsystemd-shared-*.so")[0])
    chooser = random.Random(seed)
    with tempfile.TemporaryDirectory() as work:
        file, seen = Path(work, "variables"), Path(work, "seen")
        action = f"shell = {json.dumps(f'cat /proc/$$/environ > {seen}')}\nenvironment_file = '{file}'"
        stint("apply", "--yes", "-", text=f"set = 'environment-files'\n[actions.variables]\n{action}")
        for _ in range(int(files)):
            file.write_text(generate(chooser))
            stint("job", "submit", "variables", "--wait")
            ours = dict(entry.split("=", 1) for entry in seen.read_text().split("\0") if entry)
            theirs = read_by_systemd(library, file)
            if any(ours.get(name) != theirs.get(name) for name in [*theirs, "V0", "V1", "V2", "V3"]):
                sys.exit(f"{file.read_text()!r} gave {ours}, and under systemd {theirs}")
    print(f"{files} environment files have the values that systemd reads")


if __name__ == "__main__":
    main(*sys.argv[1:])
