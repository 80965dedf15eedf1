"""Checks and encodes the caller's arguments."""

from __future__ import annotations

import json
import logging
from typing import Any
from urllib.parse import urlencode, urlsplit

from ._filters import _Filters


def _is_node_url(text: str) -> bool:
    url = urlsplit(text)
    return url.scheme in ("http", "https") and bool(url.hostname) and url.port != 0


def _plain_url(text: str) -> str:
    url = urlsplit(text)
    plain = f"{url.scheme}://{url.netloc.rpartition('@')[2]}{url.path.rstrip('/')}"
    if "@" in url.netloc or url.query or url.fragment:
        logging.getLogger("holdfast").warning("%s: a URL's user, password and parameters are not sent", plain)
    return plain


def _require(name: str, value: float, least: float, most: float) -> None:
    if not least <= value <= most:
        raise ValueError(f"{name} must be from {least} to {most}, not {value}")


def _encoded(document: Any) -> bytes:
    return json.dumps(document, allow_nan=False).encode()


def _search(choices: dict[str, Any]) -> str:
    given = {name: value for name, value in choices.items() if value not in (None, "")}
    return f"?{urlencode(given)}" if given else ""


def _known(filters: _Filters, function: str) -> dict[str, Any]:
    if unknown := filters.keys() - _Filters.__annotations__.keys():
        raise TypeError(f"{function}() has no filter named {min(unknown)}")
    return dict(filters)
