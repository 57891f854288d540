"""Address and credentials: the arguments of a client, or else the variables of the command line."""

import codecs
import math
import os
import re
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import TypedDict

import grpc

# A replica on this machine, and those of `stint dev`.
ADDRESSES = "127.0.0.1:7400,127.0.0.1:7401,127.0.0.1:7402,127.0.0.1:7403"


class Options(TypedDict, total=False):
    token: str | None
    """By default `STINT_TOKEN`."""
    token_file: str | os.PathLike[str] | None
    """A file that has the token; it wins over `token`."""
    ca: str | os.PathLike[str] | None
    """The file of the authority of the replicas' certificates, by default `STINT_CA`. It turns on TLS."""
    server_name: str | None
    """The name to expect in certificates, by default the host of each address."""
    timeout: float
    """Seconds for which a call looks for a replica that answers."""


@dataclass(eq=False)
class Replica:
    address: str
    credentials: grpc.ChannelCredentials | None
    is_up: bool = False
    """Whether it answered when it was last asked."""
    failed_at: float = -math.inf
    id: str | None = None
    """Who answered there last; empty if it does not say."""


def replicas(addresses: str | Sequence[str] | None, options: Options) -> list[Replica]:
    if addresses is None:
        addresses = os.environ.get("STINT_ADDRESS") or ADDRESSES
    if not addresses:
        raise ValueError("a client needs at least one address, such as 127.0.0.1:7400")
    credentials = authority(options)
    return [replica(text, credentials) for text in (addresses.split(",") if isinstance(addresses, str) else addresses)]


def replica(text: str, credentials: grpc.ChannelCredentials | None) -> Replica:
    found = re.fullmatch(r"(?:(https?)://)?((?:[\w.-]+|\[[0-9a-fA-F:.]+\]):([0-9]+))/*", text.strip())
    if not found or not 0 < int(found[3]) < 65536:
        raise ValueError(f"{text!r} is no address: write it like 127.0.0.1:7400")
    if found[1] == "https" and credentials is None:
        raise ValueError(f"{text}: https:// takes ca= or STINT_CA; the authorities of the system are not used")
    return Replica(found[2], None if found[1] == "http" else credentials)


def authority(options: Options) -> grpc.ChannelCredentials | None:
    file = options.get("ca")
    if file is None:
        file = os.environ.get("STINT_CA")
    if not file:
        return None
    text = read(file)
    if "-----BEGIN CERTIFICATE-----" not in text:
        raise ValueError(f"{file}: it has no certificate in PEM")
    return grpc.ssl_channel_credentials(text.encode())


def authorization(options: Options) -> tuple[tuple[str, str], ...]:
    file = options.get("token_file")
    token = read(file) if file else options.get("token")
    token = (os.environ.get("STINT_TOKEN", "") if token is None else token).strip()
    if not re.fullmatch(r"[!-~]*", token):
        raise ValueError("the token has characters that cannot be sent")
    return (("authorization", f"Bearer {token}"),) if token else ()


def read(file: str | os.PathLike[str]) -> str:
    """A text file, also as Windows saves it."""
    data = Path(file).read_bytes()
    return data.decode("utf-16" if data.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)) else "utf-8-sig")
