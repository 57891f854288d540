"""Generates `stint.v0` from the repository's proto/ whenever the package is built."""

import re
import shutil
import tempfile
from importlib import resources
from pathlib import Path
from typing import Any

from google.protobuf.descriptor_pb2 import FileDescriptorProto, FileDescriptorSet, ServiceDescriptorProto
from grpc_tools import protoc
from hatchling.builders.hooks.plugin.interface import BuildHookInterface


class Generate(BuildHookInterface):  # type: ignore[type-arg]
    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        root = Path(self.root)
        if (root / "PKG-INFO").exists():
            return  # A source distribution contains the generated files instead of proto/.
        package = root / "src/stint/v0"
        shutil.rmtree(package, ignore_errors=True)
        files = compile_protos((root / "../../proto").resolve(), root / "src")
        for module in package.glob("*_pb2*.py"):
            remove_version_check(module)
        fix_stub(package / "jobs_pb2.pyi")
        (package / "__init__.py").write_text(messages(files), encoding="utf-8")
        (package / "rpc.py").write_text(methods(files), encoding="utf-8")


def compile_protos(proto: Path, out: Path) -> list[FileDescriptorProto]:
    sources = sorted(str(path) for path in proto.glob("stint/v0/*.proto"))
    with tempfile.TemporaryDirectory() as work:
        descriptors = Path(work, "descriptors")
        options = [f"-I{proto}", f"-I{resources.files('grpc_tools') / '_proto'}", "--include_source_info"]
        outputs = [f"--{kind}_out={out}" for kind in ("python", "pyi", "grpc_python")]
        if protoc.main(["protoc", *options, *outputs, f"--descriptor_set_out={descriptors}", *sources]):
            raise RuntimeError(f"failed to compile {proto}; build the package from a full checkout of the repository")
        return list(FileDescriptorSet.FromString(descriptors.read_bytes()).file)


def remove_version_check(path: Path) -> None:
    """Lets generated code load on the oldest protobuf and grpcio that pyproject.toml allows, which CI tests.

    The code only registers a serialized descriptor, but refuses libraries that are older than its generator. An old
    generator is no alternative, because it has no wheels for new versions of Python.
    """
    text = path.read_text(encoding="utf-8")
    text = re.sub(r"(?m)^from google.protobuf import runtime_version .*\n", "", text)
    text = re.sub(r"(?ms)^_runtime_version\.Validate.*?^\)\n", "", text)
    text = re.sub(r"(?ms)^GRPC_GENERATED_VERSION = .*?^    \)\n", "", text)
    if "_runtime_version" in text or "GRPC_GENERATED_VERSION" in text:
        raise RuntimeError(f"the version check in {path} has changed: update generate.py for this grpcio-tools")
    path.write_text(text, encoding="utf-8")


def fix_stub(path: Path) -> None:
    """Corrects the type of an extension's number, which protoc declares as a ClassVar outside of any class."""
    text = re.sub(r"(?m)^(\w+): _ClassVar\[int\]$", r"\1: int", path.read_text(encoding="utf-8"))
    path.write_text(text, encoding="utf-8")


def messages(files: list[FileDescriptorProto]) -> str:
    lines = ['"""All messages of the API. Generated."""']
    for file in files:
        lines += [f"from .{Path(file.name).stem}_pb2 import {m.name} as {m.name}" for m in file.message_type]
    return "\n".join(lines) + "\n"


def methods(files: list[FileDescriptorProto]) -> str:
    lines = ['"""All calls of the API. Generated."""', "import stint._method as _method", "import stint.v0 as v0"]
    keyed = {m.name for file in files for m in file.message_type if any(f.name == "idempotency_key" for f in m.field)}
    for file in files:
        comments = {tuple(location.path): location.leading_comments for location in file.source_code_info.location}
        for s, service in enumerate(file.service):
            lines.append(f"class {service.name}:")
            for m, method in enumerate(service.method):
                comment = comments[file.SERVICE_FIELD_NUMBER, s, ServiceDescriptorProto.METHOD_FIELD_NUMBER, m]
                level = method.options.idempotency_level
                is_read, is_idempotent = level == method.options.NO_SIDE_EFFECTS, bool(level)
                # An explicit IDEMPOTENCY_UNKNOWN says that not even a key makes the method safe to repeat.
                is_keyed = method.input_type.split(".")[-1] in keyed and not method.options.HasField(
                    "idempotency_level"
                )
                kind = "Streaming" if method.server_streaming else "Unary"
                path = f"/{file.package}.{service.name}/{method.name}"
                types = ", ".join(name.removeprefix(".stint.") for name in (method.input_type, method.output_type))
                marks = f"{is_read=}, {is_idempotent=}, {is_keyed=}"
                lines.append(f"    {method.name} = _method.{kind}({path!r}, {types}, {marks})")
                lines.append(f"    {comment.strip()!r}")
    return "\n".join(lines) + "\n"
