"""Deploys @stint.job functions to a cluster, and runs them on a worker."""

import argparse
import os
import re
import sys
from contextlib import redirect_stdout, suppress
from functools import partial
from pathlib import Path
from types import ModuleType

from . import errors
from ._client import Client
from ._declare import application_declarations, application_functions, declarations, find_functions
from ._deploy import deploy
from ._frameworks import DJANGO_SETTINGS, django_variables, import_jobs
from ._program import Application, Target
from ._project import Project, find_project
from ._reload import watch
from ._run import serve


def main() -> int:
    args = parser().parse_args()
    if args.command == "run":
        if not os.environ.keys() & {"STINT_RESULT", "STINT_DESCRIBE", "STINT_CONCURRENCY"}:
            parser().error("STINT_RESULT is not set: this command is for workers. To test a function, call it directly")
        if args.application:
            return serve(Application(args.application, args.target.split(",")))
        return serve(Target(args.target, args.argument, args.gathered))
    project = chosen_project(args.modules)
    directory = project.directory if project else Path.cwd()
    if args.command == "deploy" and args.watch:
        return watch(directory)
    if project:
        sys.path[0] = os.path.realpath(directory)
        # The workers' settings decide which tasks and queues exist.
        with suppress(KeyError, TypeError):
            os.environ[DJANGO_SETTINGS] = project.defaults["environment"][DJANGO_SETTINGS]
    # A module that chooses its own settings when it is imported does so on the workers too.
    environment = django_variables()
    modules = [load(name) for name in (project.modules if project else args.modules)]
    try:
        text = (partial(application_declarations, project) if project else declarations)(
            modules,
            set=args.set or (project.name if project else args.modules[0]),
            python=args.python,
            directory=args.directory or str(directory),
            revision=args.revision,
            environment=environment,
        )
        if args.command == "declare":
            sys.stdout.buffer.write(text.encode())
            return 0
        found = application_functions(modules) if project else find_functions(modules)
        functions = {name: each.function for name, each in found.items()}
        with Client(args.address, context=args.context) as client:
            changed = deploy(
                client,
                text,
                functions,
                dry_run=args.dry_run,
                prune=args.prune,
                keep=args.keep,
                take_over=args.take_over,
            )
    except (TypeError, ValueError, OSError, errors.Error) as error:
        # The cluster's line numbers refer to the generated file, which the user has not seen.
        sys.exit("error: " + re.sub(r"(?m)^text:\d+:\d+: ", "", str(error)))
    return 2 if changed and args.dry_run else 0


def chosen_project(modules: list[str]) -> Project | None:
    """Returns the application to deploy, or `None` for modules outside of one."""
    # The shell's name for this directory keeps a symlink such as `current`.
    shown = os.environ.get("PWD", "")
    is_here = os.path.isabs(shown) and os.path.realpath(shown) == os.getcwd()
    try:
        project = find_project(Path(shown) if is_here else Path.cwd())
    except ValueError as error:
        sys.exit(f"error: {error}")
    if not project and not modules:
        parser().error("name a MODULE, or declare an application under [tool.stint] in pyproject.toml")
    return project if project and {*modules} <= {*project.modules} else None


def parser() -> argparse.ArgumentParser:
    code = argparse.ArgumentParser(add_help=False)
    code.add_argument("modules", nargs="*", metavar="MODULE", help="such as app.jobs (default: those of [tool.stint])")
    code.add_argument("--set", help="the name of the declaration set (default: the application or first module)")
    code.add_argument("--python", default=sys.executable, help="the interpreter on the workers (default: this one)")
    code.add_argument("--directory", help="the code's directory on the workers (default: here)")
    code.add_argument("--revision", help="the code's version, such as a commit (default: a hash of the code)")

    root = argparse.ArgumentParser("python -m stint", description=__doc__)
    commands = root.add_subparsers(dest="command", required=True)
    apply = commands.add_parser("deploy", parents=[code], help="declare the functions, and retire outdated processes")
    apply.add_argument("--dry-run", action="store_true", help="only show the changes; exit with 2 if there are any")
    apply.add_argument("--watch", action=argparse.BooleanOptionalAction, help="deploy again whenever a file is saved")
    apply.add_argument("--prune", action="store_true", help="remove everything of the set that the code lacks")
    apply.add_argument("--keep", action="store_true", help="leave the actions that no longer have a function")
    apply.add_argument("--take-over", action="store_true", help="take actions that belong to another set")
    apply.add_argument("--address", metavar="HOST:PORT", help="the replicas (default: STINT_ADDRESS or the context)")
    apply.add_argument("--context", metavar="NAME", help="a context that `stint login` has saved")
    commands.add_parser("declare", parents=[code], help="print the @stint.job functions as a file for `stint apply`")
    run = commands.add_parser("run", help="run a job (used by workers)")
    run.add_argument("target", metavar="MODULE:FUNCTION")
    run.add_argument("--application", metavar="NAME", help="the target lists its modules, with commas")
    run.add_argument("--gathered", action="append", default=[], metavar="NAME", help="an argument that is in a file")
    run.add_argument(
        "--argument", action="append", default=[], metavar="NAME", help="with --gathered, another argument"
    )
    return root


def load(name: str) -> ModuleType:
    if name.endswith(".py") or "/" in name or not all(name.split(".")):
        sys.exit(f"error: {name!r} is not a module name: write app.jobs for app/jobs.py")
    try:
        # Keep anything that the module prints out of the generated file.
        with redirect_stdout(sys.stderr):
            return import_jobs(name)
    except ModuleNotFoundError as error:
        if not f"{name}.".startswith(f"{error.name}."):
            raise
        sys.exit(f"error: no module {name} found in {os.getcwd()} or among the installed packages")


if __name__ == "__main__":
    sys.exit(main())
