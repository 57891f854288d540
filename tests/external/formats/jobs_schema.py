"""Checks `stint schema` with Taplo, the TOML language server of most editors: jobs_schema.py STINT."""

import json
import re
import subprocess
import sys
import tempfile
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
INVALID = [
    "action.a.shell = 'true'",
    "actions.a = { shell = 'true', retry = 3 }",
    "actions.a = { shell = 'true', retries = '3' }",
    "actions.a = { shell = 'true', deadline = 30 }",
    "actions.a = { shell = 'true', notify.failed = 'ops' }",
    "actions.a = { shell = 'true', backoff.last = '1s' }",
    "actions.a.command = 'ls -l'",
    "actions.a.schedules = [{ name = 'nightly' }]",
    "actions.a.schedules = [{ schedule = '@daily', overlap = 'never' }]",
    "sets.b.actions.a.steps.one = { shell = 'true', needs = 'two' }",
]


def main(program: str) -> None:
    texts = [it.read_text() for it in [*ROOT.glob("examples/**/*.toml"), *ROOT.glob("crates/declare/tests/**/*.toml")]]
    for page in [ROOT / "README.md", *ROOT.glob("docs/**/*.md")]:
        texts += re.findall(r"```toml\n(.*?)```", page.read_text(), re.DOTALL)
    valid = [text for text in texts if run([program, "apply", "--offline", "-"], text).returncode == 0]
    assert len(valid) >= 20, f"only {len(valid)} examples are jobs files"
    with tempfile.NamedTemporaryFile("w", suffix=".json") as schema:
        subprocess.run([program, "schema"], stdout=schema, check=True)
        keys = json.loads(Path(schema.name).read_text())["definitions"]["action"]["properties"]
        described = keys["schedules"]["items"]["properties"]["expires"]["description"]
        assert "is skipped" in described and "Default: never" in described, described
        lint = ["taplo", "lint", "--no-auto-config", f"--schema=file://{schema.name}", "-"]
        for text in valid + INVALID:
            done = run(lint, text)
            assert (done.returncode == 0) == (text in valid), f"{text}\n{done.stderr}"
    print(f"the schema accepts {len(valid)} jobs files, and rejects {len(INVALID)} mistakes")


def run(command: list[str], text: str) -> subprocess.CompletedProcess[str]:
    return subprocess.run(command, input=text, capture_output=True, text=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
