"""Workflows whose steps pass values that JSON would change."""

from dataclasses import dataclass
from datetime import date
from decimal import Decimal
from pathlib import Path
from typing import Any

import stint

DAY = date(2027, 1, 4)
ENVIRONMENT = {"PYTHONPATH": str(Path(stint.__file__).parents[1])}


@dataclass
class Receipt:
    text: str


@stint.job(reuse=10, environment=ENVIRONMENT)
def read_cart(order: int) -> dict[str, Any]:
    return {"zip": "10115", "lines": [Decimal("9.90"), "null", DAY] * order}


@stint.job(reuse=10, environment=ENVIRONMENT)
def coupon() -> int | None:
    return None


@stint.job(reuse=10, environment=ENVIRONMENT)
def echo(value: Any) -> Any:
    return value


@stint.job(reuse=10, environment=ENVIRONMENT)
def sum_up(lines: list[Any], code: Any, discount: int | None, day: Any) -> Receipt:
    return Receipt(repr([lines, code, discount, day]))


checkout = stint.Workflow("checkout")
cart = checkout.step(read_cart, {"order": checkout.parameter("order", required=True)})
lines = checkout.step(echo, {"value": stint.ITEM}, for_each=cart["lines"])
day = checkout.parameter("day")
billed = checkout.step(sum_up, {"lines": lines, "code": cart["zip"], "discount": checkout.step(coupon), "day": day})
checkout.step("noop", after=[billed], when="always")

spread = stint.Workflow("spread")
spread.step(coupon, name="z")
spread.step(echo, {"value": stint.ITEM}, for_each=spread.parameter("values"))

CONSTANTS = [Decimal("9.90"), "10115", "{day}", DAY, (1, b"\xff"), {1: None}]
fixed = stint.Workflow("fixed")
for number, constant in enumerate(CONSTANTS):
    fixed.step(echo, {"value": constant}, name=f"echo-{number}")
fixed.step(spread, {"values": CONSTANTS})

outer = stint.Workflow("outer")
outer.step(spread, {"values": outer.parameter("all")})
