"""How a call can fail.

A command is sent under one Idempotency-Key, repeated until a node answers or the time is up, and takes effect once.
It ends in one of four ways: with a receipt, or with Refused (the entity refused), NotCommitted (nothing happened), or
OutcomeUnknown (it may have happened: send it again under the error's key).
"""

from __future__ import annotations

from typing import Any

from ._remaining import _remaining


class HoldfastError(Exception):
    """Any error. `status` is the HTTP status, or 0 if no node answered; `details` is the answer's `error`."""

    def __init__(self, status: int | str, details: dict[str, Any] | None = None) -> None:
        # Celery's JSON results restore an error from its message alone.
        if isinstance(status, str):
            details = {"message": status}
            status = 0
        details = {} if details is None else details
        super().__init__(details.get("message") or f"HTTP status {status}")
        self.status: int = status
        self.details: dict[str, Any] = details
        self.code: str = details.get("code", "unavailable")

    def __reduce__(self) -> tuple[Any, ...]:
        """Avoids `__init__`, whose arguments differ between subclasses."""
        return Exception.__new__, (type(self), *self.args), self.__dict__


class Refused(HoldfastError):
    """The entity refused the command, for the reason in `refusal`. Nothing happened."""

    # The seconds until the limit resets, if the response says so. A retry after that needs a new key.
    retry_after: float | None = None

    @property
    def refusal(self) -> Any:
        return self.details.get("refusal")

    @property
    def remaining(self) -> int | None:
        """What the limit of a counter or ledger still allows; None for any other refusal."""
        return _remaining(self.refusal, self.refusal)


class NotCommitted(HoldfastError):
    """Nothing happened, and nothing will: no node could execute the command in time.

    It says nothing about what another client or process has sent under the same key.
    """


class OutcomeUnknown(HoldfastError):
    """The command may have taken effect, or may do so later. Send it again under `key` to find out.

    After NO_KEY, `key` is empty: read the entity instead.
    """

    def __init__(self, status: int | str, details: dict[str, Any] | None = None, key: str = "") -> None:
        super().__init__(status, details)
        self.key = key


class Undelivered(HoldfastError):
    """The command took effect, and has its `receipt`. But a receiver has refused one of its transfers or messages.

    This is final: nothing is refunded. A retry under the same key raises it again, except that of a `reserve` block.
    """

    receipt: Any = None


class IncompleteBatch(HoldfastError):
    """Some requests of a batch have neither a result nor a refusal. `status` and `code` are those of the first.

    `results` has each request's result or error. To retry, pass the same prepared requests again.
    """

    results: list[Any]
