#!/usr/bin/env python3
"""Builds the manual as a searchable site that needs no server or network: docs/tools/book.py OUTPUT [SOURCES]

The site has the repository's layout, so that the same relative links work in both. It holds the pages in
docs/SUMMARY.md and the files that they link to. The build fails if the summary lacks a page. The directory
SOURCES gets a copy of the same files, with the pages as Markdown.
"""

import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
SUMMARY = ROOT / "docs/SUMMARY.md"
# The path of a link, unless it has a scheme.
LINK = re.compile(r"(?<=\]\()[^\s:#)]+(?=[#)])")


def main() -> None:
    if len(sys.argv) not in (2, 3) or any(argument.startswith("-") for argument in sys.argv[1:]):
        sys.exit(__doc__)
    output = Path(sys.argv[1]).resolve()
    # mdBook empties the directory.
    if any(output.glob("*")) and not any(output.glob("searchindex*.js")):
        sys.exit(f"{output} has other files than a site: name an empty or new directory")
    if not shutil.which("mdbook"):
        sys.exit("mdbook not found: micromamba install --channel conda-forge mdbook=0.5.2")
    pages = link_targets(SUMMARY)
    check_summary(pages)
    with tempfile.TemporaryDirectory() as work:
        gather(pages, Path(work, "src"))
        Path(work, "src/SUMMARY.md").write_text(summary_at_root())
        shutil.copy(ROOT / "docs/book.toml", work)
        build = subprocess.run(["mdbook", "build", "--dest-dir", output, work], stderr=subprocess.PIPE, text=True)
    # mdBook only warns of text such as <NAME>, which browsers hide.
    if build.returncode != 0 or "WARN" in build.stderr:
        sys.exit(build.stderr)
    if len(sys.argv) == 3:
        gather(pages | {SUMMARY}, Path(sys.argv[2]))


def link_targets(page: Path) -> set[Path]:
    return {(page.parent / link).resolve() for link in LINK.findall(page.read_text())}


def check_summary(pages: set[Path]) -> None:
    existing = {page for page in pages if page.is_file()}
    linked = {
        target for page in existing for target in link_targets(page) if target.suffix == ".md" and target.exists()
    }
    unlisted = {*SUMMARY.parent.rglob("*.md"), *linked} - pages
    problems = [f"lacks {page.relative_to(ROOT)}: add it" for page in unlisted]
    problems += [f"lists {page.relative_to(ROOT)}, which does not exist: remove it" for page in pages - existing]
    if problems:
        sys.exit("\n".join(f"docs/SUMMARY.md {problem}" for problem in sorted(problems)))


def gather(pages: set[Path], source: Path) -> None:
    """Copies the pages, and the linked files that git tracks, so that local keys are never packaged."""
    linked = {target for page in pages for target in link_targets(page) if target.is_relative_to(ROOT)}
    tracked = subprocess.check_output(["git", "ls-files", "-z", "--", *linked], cwd=ROOT, text=True)
    for file in pages | {ROOT / name for name in tracked.split("\0") if (ROOT / name).is_file()}:
        copy = source / file.relative_to(ROOT)
        copy.parent.mkdir(parents=True, exist_ok=True)
        shutil.copyfile(file, copy)


def summary_at_root() -> str:
    return LINK.sub(lambda link: str((SUMMARY.parent / link[0]).resolve().relative_to(ROOT)), SUMMARY.read_text())


if __name__ == "__main__":
    main()
