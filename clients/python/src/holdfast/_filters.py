"""Written by clients/print from the output of `holdfast client`: do not edit it."""

from typing import TypedDict


class _Filters(TypedDict, total=False):
    where: str
    prefix: str
    tag: str
