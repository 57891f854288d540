"""Declares @stint.job functions for `stint apply`, and runs them on a worker."""

import argparse
import importlib
import os
import sys
from contextlib import redirect_stdout
from types import ModuleType

from ._declare import declarations
from ._run import Target, serve


def main() -> int:
    parser = argparse.ArgumentParser("python -m stint", description=__doc__)
    commands = parser.add_subparsers(dest="command", required=True)
    declare = commands.add_parser("declare", help="print the @stint.job functions as a file for `stint apply`")
    declare.add_argument("modules", nargs="+", metavar="MODULE", help="a module to import, such as app.jobs")
    declare.add_argument("--set", help="the name of the declaration set (default: the first module's name)")
    declare.add_argument("--python", default=sys.executable, help="the interpreter on the workers (default: this one)")
    declare.add_argument("--directory", default=os.getcwd(), help="the code's directory on the workers (default: here)")
    run = commands.add_parser("run", help="run a job (used by workers)")
    run.add_argument("target", metavar="MODULE:FUNCTION")
    run.add_argument("--gathered", action="append", default=[], metavar="NAME", help="an argument that is in a file")
    run.add_argument(
        "--argument", action="append", default=[], metavar="NAME", help="with --gathered, another argument"
    )
    args = parser.parse_args()

    if args.command == "run":
        if "STINT_RESULT" not in os.environ:
            run.error("STINT_RESULT is not set: this command is for workers. To test a function, call it directly")
        return serve(Target(args.target, args.argument, args.gathered))
    modules = [load(name) for name in args.modules]
    try:
        text = declarations(modules, set=args.set or args.modules[0], python=args.python, directory=args.directory)
    except (TypeError, ValueError) as error:
        sys.exit(f"error: {error}")
    sys.stdout.buffer.write(text.encode())
    return 0


def load(name: str) -> ModuleType:
    if name.endswith(".py") or "/" in name or not all(name.split(".")):
        sys.exit(f"error: {name!r} is not a module name: write app.jobs for app/jobs.py")
    try:
        # Keep anything that the module prints out of the generated file.
        with redirect_stdout(sys.stderr):
            return importlib.import_module(name)
    except ModuleNotFoundError as error:
        if not f"{name}.".startswith(f"{error.name}."):
            raise
        sys.exit(f"error: no module {name} found in {os.getcwd()} or among the installed packages")


if __name__ == "__main__":
    sys.exit(main())
