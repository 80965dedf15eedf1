"""Checks and encodes the caller's arguments.

A default applies only where the caller has left something out on purpose. A value that has gone missing is an error.
"""

from __future__ import annotations

import base64
import decimal
import json
import logging
import math
import numbers
import uuid
from datetime import date, datetime, timedelta
from typing import Any, Literal
from urllib.parse import urlencode, urlsplit

from ._errors import HoldfastError
from ._filters import _Filters

_log = logging.getLogger("holdfast")

# The default of a parameter for which None does not mean that it was left out.
_OMITTED: Any = ...

_Seconds = int | timedelta
_Period = Literal["minute", "hour", "day", "month"]
_TRANSFER_SECONDS = 10


def _is_node_url(text: str) -> bool:
    url = urlsplit(text)
    return url.scheme in ("http", "https") and bool(url.hostname) and url.port != 0


def _plain_url(text: str) -> str:
    url = urlsplit(text)
    if "@" in url.netloc or url.query or url.fragment:
        raise ValueError("a node's URL has no user, password or parameters: pass a token as token=")
    return f"{url.scheme}://{url.netloc}{url.path.rstrip('/')}"


def _seconds(duration: Any) -> Any:
    if not isinstance(duration, timedelta):
        return duration
    seconds = duration.total_seconds()
    return int(seconds) if seconds.is_integer() else seconds


def _wait_seconds(wait: int | None, has_transfers: bool) -> int | None:
    """A transfer has not happened before its receiver has accepted it, so a call waits for that by default."""
    if wait is None:
        return _TRANSFER_SECONDS if has_transfers else None
    seconds: int = _seconds(wait)
    _require("wait", seconds, 0, math.inf)
    return seconds


def _has_transfers(kind: str, body: object) -> bool:
    return kind == "ledger" and isinstance(body, dict) and bool(body.get("also"))


def _require(name: str, value: float, least: float, most: float) -> None:
    if isinstance(value, (bool, str)):
        raise TypeError(f"{name} is a number, not {value!r}")
    if not least <= value <= most:
        raise ValueError(f"{name} must be from {least} to {most}, not {value}")


def _require_optional(name: str, value: int | None) -> None:
    """Checks a limit or a time. Only None leaves it out, unlike an empty string or False."""
    if value is not None:
        _require(name, value, 0, math.inf)


def _required(name: str, value: object) -> object:
    """Raises the error that a node gives for a missing field, so that a caller handles both in one way."""
    if value is None:
        raise HoldfastError(400, {"code": "malformed", "message": f"{name} is None; nothing was sent"})
    return value


def _optional_body(body: object) -> object:
    """The body of a message without required fields. Any other value is a misplaced option."""
    if body is None or isinstance(body, dict):
        return body
    raise HoldfastError(400, {"code": "malformed", "message": f"the body is a dict, not {body!r}; nothing was sent"})


def _token_field(token: str | None) -> dict[str, str]:
    # A token from a file has a line end.
    text = str(token or "").strip()
    if not (text.isascii() and text.isprintable()):
        raise ValueError("the token has a control character, or one that is not ASCII: pass one token, on one line")
    return {"Authorization": f"Bearer {text}"} if text else {}


def _id_text(id: str | int | uuid.UUID) -> str:
    if isinstance(id, str):
        return id
    if isinstance(id, (bytes, bytearray)):
        return id.decode()
    if isinstance(id, (numbers.Integral, uuid.UUID)) and not isinstance(id, bool):
        return str(id)
    raise TypeError(f"an id is a text, an integer or a UUID, not {id!r}")


def _whole_number(value: Any) -> int | None:
    """The value of a whole number of any type, as Decimal(5) or 5.0."""
    is_number = isinstance(value, numbers.Number) and not isinstance(value, (bool, complex))
    return int(value) if is_number and math.isfinite(value) and value == int(value) else None


def _amount_body(field: str, amount: object, body: object, **limits: object) -> dict[str, object]:
    """The body of `add` or `set`. The caller passes either the amount or the whole body, which may be by name.

    A missing amount is sent as null for the node to reject, so that in a batch it fails only its own command.
    """
    default = 1 if body is _OMITTED else None
    document = default if amount is _OMITTED else amount
    if body is not None and body is not _OMITTED:
        if document is not None:
            raise TypeError(f"pass either {field} or body; nothing was sent")
        document = body
    fields = dict(document) if isinstance(document, dict) else {field: document}
    for name, value in limits.items():
        if value is not None:
            if fields.get(name) not in (None, value):
                raise TypeError(f"{name} has one value in the body, and another as an argument; nothing was sent")
            fields[name] = value
    if "expiresIn" in fields:
        fields["expiresIn"] = _seconds(fields["expiresIn"])
    return fields


def _increment(kind: str, amount: object, body: object, **limits: object) -> tuple[str, object]:
    """The command and the body for `increment`. A token or a node of the previous release may tell it from `add`."""
    fields = _amount_body("by", amount, body, **limits)
    return "increment" if kind == "counter" and len(fields) == 1 else "add", fields


def _for_json(value: object) -> int:
    number = _whole_number(value)
    if number is None:
        raise TypeError(f"JSON has no form for this {type(value).__name__}; nothing was sent")
    return number


_ENCODER = json.JSONEncoder(allow_nan=False, default=_for_json)


def _encoded(document: Any) -> bytes:
    return _ENCODER.encode(document).encode()


def _as_stored(value: object) -> object:
    """A value that JSON lacks, as Holdfast stores the corresponding Swift type."""
    if isinstance(value, datetime) and value.utcoffset() is None:
        raise ValueError(f"the time {value} has no time zone; nothing was sent")
    if isinstance(value, date):
        return value.isoformat()
    if isinstance(value, (decimal.Decimal, uuid.UUID)):
        return str(value)
    if isinstance(value, (bytes, bytearray)):
        return base64.b64encode(value).decode()
    return sorted(value) if isinstance(value, (set, frozenset)) else _for_json(value)


def _parameter_json(value: object) -> str:
    # As a number with all its digits, a decimal can be compared with a field of any numeric type.
    if isinstance(value, decimal.Decimal) and value.is_finite():
        return str(value)
    return json.dumps(value, allow_nan=False, default=_as_stored)


def _params_json(params: dict[str, Any] | None) -> str | None:
    if not params:
        return None
    return "{" + ",".join(f"{json.dumps(name)}:{_parameter_json(value)}" for name, value in params.items()) + "}"


def _search(choices: dict[str, Any]) -> str:
    given = {}
    for name, value in choices.items():
        # An empty text stands for an absent option. A tag is always sent, as without it all customers are selected.
        if value is None or (value == "" and name != "tag"):
            continue
        given[name] = value
        # Their strings would be valid prefixes, which select nothing.
        is_nan = isinstance(value, float) and math.isnan(value)
        if is_nan or callable(value) or isinstance(value, (list, tuple, set, dict)):
            raise TypeError(f"{name} is a string or a number, not {value!r}; nothing was sent")
    return f"?{urlencode(given)}" if given else ""


def _known(filters: _Filters, function: str) -> dict[str, Any]:
    if unknown := filters.keys() - _Filters.__annotations__.keys():
        raise TypeError(f"{function}() has no filter named {min(unknown)}")
    return dict(filters)
