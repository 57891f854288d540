"""Resolves addresses and credentials from a client's arguments, the environment, or a saved context."""

import codecs
import math
import os
import re
import sys
import tomllib
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any, TypedDict

import grpc

from ._current import variable

# The default addresses: a local replica, and those of `stint dev`.
DEFAULT_ADDRESSES = "127.0.0.1:7400,127.0.0.1:7401,127.0.0.1:7402,127.0.0.1:7403"
# The variable with the file in which the jobs of a test cluster leave warnings for the test.
TEST_WARNINGS = "PYTHON_TEST_WARNINGS"


class Defaults:
    version = 0
    """Increases when this package changes the variables that select the default cluster or its token."""
    test_clusters = 0
    """The number of running test clusters."""


# The CA certificates of Debian, Fedora, SUSE, and Alpine or macOS.
SYSTEM_BUNDLES = (
    "/etc/ssl/certs/ca-certificates.crt",
    "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
    "/etc/ssl/ca-bundle.pem",
    "/etc/ssl/cert.pem",
)


class Options(TypedDict, total=False):
    context: str | None
    """A context that `stint login` has saved. It takes precedence over the environment variables."""
    token: str | None
    """The API token. Defaults to `STINT_TOKEN`."""
    token_file: str | os.PathLike[str] | None
    """A file that contains the token. It takes precedence over `token`."""
    ca: str | os.PathLike[str] | None
    """The CA certificate file. Setting it enables TLS. Defaults to `STINT_CA`, then to the system's CAs."""
    server_name: str | None
    """The name to expect in certificates. Defaults to the host of each address."""
    timeout: float
    """The timeout of a call in seconds, including retries on other replicas."""


@dataclass(eq=False)
class Replica:
    address: str
    credentials: grpc.ChannelCredentials | None
    is_up: bool = False
    """Whether the last attempt got a response."""
    failed_at: float = -math.inf
    id: str | None = None
    """The replica id in the last response from this address, or empty if it had none."""
    prefix: str = ""
    """The path under which a proxy serves the cluster."""


def is_job_without_cluster(addresses: str | Sequence[str] | None, options: Options) -> bool:
    """Detects a job that would need a saved context or the default addresses, which may belong to another cluster."""
    has_address = addresses is not None or os.environ.get("STINT_ADDRESS")
    # The id is empty while an application is loaded.
    return "STINT_JOB_ID" in os.environ and bool(options.get("context") or not has_address)


def missing_submits(caller: str, action: str) -> str:
    return f'{caller} submits {action} without a token, which a cluster with tokens refuses: set submits=["{action}"]'


def warn_in_test_cluster(action: str) -> None:
    """Reports a submission by a job that has an address but no token, as only the jobs of a test cluster do."""
    if "STINT_JOB_ID" in os.environ and "STINT_ADDRESS" in os.environ and not variable("STINT_TOKEN"):
        text = missing_submits(variable("STINT_ACTION") or "this job", action)
        print(f"warning: {text}", file=sys.stderr)
        with suppress(KeyError, OSError), open(os.environ[TEST_WARNINGS], "a") as file:
            print(text, file=file)


def with_context(addresses: str | Sequence[str] | None, options: Options) -> tuple[str | Sequence[str] | None, Options]:
    """Takes what was not given from a context. An address alone means another cluster, which must not get its token."""
    name = options.get("context")
    if not name and (addresses is not None or os.environ.get("STINT_ADDRESS")):
        return addresses, options
    saved = load_context(name or os.environ.get("STINT_CONTEXT"))
    if saved is None:
        return addresses, options
    options = options.copy()
    if options.get("ca") is None and (name or not os.environ.get("STINT_CA")):
        options["ca"] = saved.get("ca", "")
    if options.get("token") is None and (name or not os.environ.get("STINT_TOKEN")):
        options["token"] = saved.get("token", "")
    return saved.get("addresses", []) if addresses is None else addresses, options


def load_context(name: str | None) -> dict[str, Any] | None:
    """Returns the named or the current context. Another user's file counts as missing, which is common after `su`."""
    bases = [Path(os.environ.get("XDG_CONFIG_HOME", "")), Path(os.environ.get("HOME", ""), ".config")]
    file = next((base / "stint/contexts.toml" for base in bases if base.is_absolute()), None)
    try:
        content = tomllib.loads(read(file)) if file else {}
    except (FileNotFoundError, NotADirectoryError, PermissionError):
        content = {}
    except ValueError as error:
        raise ValueError(f"{file}: {error}; fix the file, or remove it and run `stint login`") from None
    name = name or content.get("current")
    if not name:
        return None
    saved: dict[str, Any] | None = content.get("contexts", {}).get(name)
    if saved is None or file is None:
        raise ValueError(f"there is no context {name!r}; see `stint context list`, or add it with `stint login`")
    return saved | {"ca": file.parent / saved["ca"]} if "ca" in saved else saved


def replicas(addresses: str | Sequence[str] | None, options: Options) -> list[Replica]:
    if addresses is None:
        addresses = os.environ.get("STINT_ADDRESS") or DEFAULT_ADDRESSES
    if not addresses:
        raise ValueError("a client needs at least one address, such as 127.0.0.1:7400")
    credentials = tls_credentials(options)
    return [replica(text, credentials) for text in (addresses.split(",") if isinstance(addresses, str) else addresses)]


def replica(text: str, credentials: grpc.ChannelCredentials | None) -> Replica:
    pattern = r"(?:(https?)://)?([\w.-]+|\[[0-9a-fA-F:.]+\])(?::([0-9]+))?((?:/[A-Za-z0-9_.~-]+)*)/*"
    match = re.fullmatch(pattern, text.strip())
    scheme, host, given_port, prefix = match.groups("") if match else ("", "", "", "")
    port = int(given_port or {"http": 80, "https": 443}.get(scheme, 0))
    if not 0 < port < 65536 or (prefix and not scheme):
        raise ValueError(f"{text!r} is not a valid address: use HOST:PORT, such as 127.0.0.1:7400, or a URL")
    if scheme == "https" and credentials is None:
        credentials = system_credentials()
    return Replica(f"{host}:{port}", None if scheme == "http" else credentials, prefix=prefix)


def system_credentials() -> grpc.ChannelCredentials:
    """Trusts the system's CAs, because grpcio has its own list, without a company's. That list remains the fallback."""
    bundle = os.environ.get("SSL_CERT_FILE") or next(filter(os.path.exists, SYSTEM_BUNDLES), None)
    return grpc.ssl_channel_credentials(Path(bundle).read_bytes() if bundle else None)


def tls_credentials(options: Options) -> grpc.ChannelCredentials | None:
    file = options.get("ca")
    if file is None:
        file = os.environ.get("STINT_CA")
    if not file:
        return None
    text = read(file)
    if "-----BEGIN CERTIFICATE-----" not in text:
        raise ValueError(f"{file} contains no PEM certificate")
    return grpc.ssl_channel_credentials(text.encode())


def authorization(options: Options) -> tuple[tuple[str, str], ...]:
    file = options.get("token_file")
    token = read(file) if file else options.get("token")
    token = (os.environ.get("STINT_TOKEN", "") if token is None else token).strip()
    if not re.fullmatch(r"[!-~]*", token):
        raise ValueError("the token contains characters that are not valid in a header")
    return (("authorization", f"Bearer {token}"),) if token else ()


def read(file: str | os.PathLike[str]) -> str:
    """Reads a text file in UTF-8, or with a byte order mark as Windows tools write it."""
    data = Path(file).read_bytes()
    return data.decode("utf-16" if data.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)) else "utf-8-sig")
