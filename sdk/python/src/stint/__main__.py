"""Jobs as functions: declares them for `stint apply`, and runs them for a worker."""

import argparse
import importlib
import os
import sys
from contextlib import redirect_stdout
from types import ModuleType

from ._declare import declarations
from ._run import serve


def main() -> int:
    parser = argparse.ArgumentParser("python -m stint", description=__doc__)
    commands = parser.add_subparsers(dest="command", required=True)
    declare = commands.add_parser("declare", help="print the functions with @stint.job as a file for `stint apply`")
    declare.add_argument("modules", nargs="+", metavar="MODULE", help="such as app.jobs")
    declare.add_argument("--set", help="the name of the set (default: that of the first module)")
    declare.add_argument("--python", default=sys.executable, help="the interpreter on the workers (default: this one)")
    declare.add_argument("--directory", default=os.getcwd(), help="where the code is on the workers (default: here)")
    run = commands.add_parser("run", help="run a job; workers do this")
    run.add_argument("target", metavar="MODULE:FUNCTION")
    given = parser.parse_args()

    if given.command == "run":
        if "STINT_RESULT" not in os.environ:
            run.error("STINT_RESULT is not set, so this is no job; to try a function, call it")
        return serve(given.target)
    modules = [load(name) for name in given.modules]
    try:
        text = declarations(modules, set=given.set or given.modules[0], python=given.python, directory=given.directory)
    except (TypeError, ValueError) as error:
        sys.exit(f"error: {error}")
    sys.stdout.buffer.write(text.encode())
    return 0


def load(name: str) -> ModuleType:
    if name.endswith(".py") or "/" in name or not all(name.split(".")):
        sys.exit(f"error: {name!r} is not the name of a module: write app.jobs for app/jobs.py")
    try:
        # What a module prints is no part of the file.
        with redirect_stdout(sys.stderr):
            return importlib.import_module(name)
    except ModuleNotFoundError as error:
        if not f"{name}.".startswith(f"{error.name}."):
            raise
        sys.exit(f"error: there is no module {name}, neither in {os.getcwd()} nor installed")


if __name__ == "__main__":
    sys.exit(main())
