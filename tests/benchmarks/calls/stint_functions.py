"""The function that stint runs in compare-calls, as an application with default settings."""

import stint


@stint.job()
def add(a: int, b: int) -> int:
    return a + b
