"""Reads the parameters of jobs that 0.3.0 wrote. It had no encodings, and used the whitespace of the JSON.

A tab before a colon marks an unset field, one after an array an iterator, and 32 spaces and tabs a member of a union.
"""

import hashlib
import json
import re
from typing import Any

from ._encoding import Tree

ENDS_ITERATOR = re.compile(r"]\t([ \t]{32})?\Z")
# A JSON string without its closing quote, and the colon after it if it is a key.
STRING = re.compile(r'("(?:[^"\\]+|\\.)*+)"(\s*:)?')


def encoding_of(text: str) -> Tree:
    """Returns the unset fields and the iterator that a JSON text marks."""
    tree: Tree = {"type": "any"}
    if '"\t:' in text:
        # Each key gets a last character that says whether it is marked.
        tree = unset_fields(
            json.loads(STRING.sub(lambda it: f'{it[1]}{int(it[2] == chr(9) + ":")}":' if it[2] else it[0], text))
        )
    return tree | {"iterator": bool(ENDS_ITERATOR.search(text))}


def unset_fields(data: Any) -> Tree:
    if isinstance(data, list):
        return {"type": "any", "items": [unset_fields(each) for each in data], "at": range(len(data))}
    if isinstance(data, dict):
        fields = {key[:-1]: unset_fields(each) for key, each in data.items()}
        return {"type": "any", "fields": fields, "unset": [key[:-1] for key in data if key.endswith("1")]}
    return {"type": "any"}


def selects(text: str, member: str) -> bool:
    """Returns whether the end of a text selects the member of a union that has this name."""
    bits = f"{int.from_bytes(hashlib.sha256(member.encode()).digest()[:4]):032b}"
    return text[len(text.rstrip(" \t")) :].startswith(bits.replace("0", " ").replace("1", "\t"))
