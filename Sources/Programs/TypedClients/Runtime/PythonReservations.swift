// swift-format-ignore-file
// Written by clients/print from the packages' modules: do not edit it.

let pythonReservations: String = ###"""
# A reservation's list and dictionaries, which refuse changes that would not be charged.

_TOO_LATE = (
    "the reservation has ended, so this change would not be charged. For work that outlives a block, as a stream does,"
    " use open_reservation() and settle()"
)


def _unless_frozen(change: Callable[..., Any]) -> Any:
    def checked(self: _FreezableList | _FrozenDict, *arguments: Any, **named: Any) -> Any:
        if self.is_frozen:
            raise builtins.RuntimeError(_TOO_LATE)
        return change(self, *arguments, **named)

    return checked


class _FreezableList(list[Any]):
    is_frozen = False
    # What this is a copy of. A caller may empty that to use it again.
    original: list[Any] | None = None

    append = _unless_frozen(list.append)
    extend = _unless_frozen(list.extend)
    insert = _unless_frozen(list.insert)
    __iadd__ = _unless_frozen(list.__iadd__)
    __setitem__ = _unless_frozen(list.__setitem__)

    def clear(self) -> None:
        super().clear()
        if self.original:
            self.original.clear()

    def __reduce__(self) -> tuple[Any, ...]:
        return list, (list(self),)


class _FrozenDict(dict[str, Any]):
    is_frozen = True

    def __init__(self, original: dict[str, Any]) -> None:
        super().__init__(original)
        self.original = original

    update = _unless_frozen(dict.update)
    setdefault = _unless_frozen(dict.setdefault)
    __ior__ = _unless_frozen(dict.__ior__)
    __setitem__ = _unless_frozen(dict.__setitem__)

    def clear(self) -> None:
        super().clear()
        self.original.clear()

    def __reduce__(self) -> tuple[Any, ...]:
        return dict, (dict(self),)


def _frozen(value: Any) -> Any:
    """A copy, as the caller may use its own object again. That of another class would lack its methods."""
    if type(value) is dict:
        return _FrozenDict(value)
    if type(value) not in (list, _FreezableList):
        return value
    copy = _FreezableList(map(_frozen, value))
    copy.original = value
    copy.is_frozen = True
    if isinstance(value, _FreezableList):
        value.is_frozen = True
    return copy


# Makes a reservation's note acceptable to a ledger, because a rejected note would leave the work uncharged.

_NOTE_BYTES_MAX = 256


def _storable_note(note: object) -> str | None:
    if note is None:
        return None
    string = note if isinstance(note, str) else str(note)
    # UTF-8 cannot encode an unpaired surrogate.
    content = string.encode("utf-16", "surrogatepass").decode("utf-16", "replace").encode()
    if len(content) > _NOTE_BYTES_MAX:
        _log.warning("a note of %d bytes was shortened to the limit of %d bytes", len(content), _NOTE_BYTES_MAX)
    return content[:_NOTE_BYTES_MAX].decode(errors="ignore")


# Finds an earlier settlement in a ledger's history.

_EVENTS_PER_PAGE = 256


async def _read_ledger(caller: _Caller, id: str, path: str, name: str) -> Any:
    request = _Request("GET", f"/v1/entities/ledger/{quote(id, safe='')}{path}", name, is_urgent=True)
    return (await caller._perform(request))[name]


async def _find_settlement(caller: _Caller, id: str, matches: Callable[[Any], bool]) -> LedgerSettled | None:
    """Searches backwards, because a stored key belongs to a late event."""
    end = await _read_ledger(caller, id, "", "revision")
    count = _EVENTS_PER_PAGE
    while count := min(count, end):
        try:
            events = await _read_ledger(caller, id, f"/events?after={end - count}&limit={count}", "events")
        except HoldfastError as error:
            if error.status != 410:
                raise
            events = []
        # The page begins in trimmed history, or was too large for one response.
        if not events or events[-1]["revision"] < end:
            count //= 2
            continue
        for event in reversed(events):
            if event["type"] == "settled" and matches(event):
                settled: LedgerSettled = event["data"]
                return settled
        end -= count
    return None


# Finds out what other attempts of a paid call have done.
#
# A settlement goes to the call's first ledger, which stores the key and forwards the other charges. Attempts may list
# the same ledgers in different orders, and different calls may share a key and some of their ledgers.
#
# A hold is named `attempt~GROUP~RANDOM.FIRST.SHAPE`. Settling it releases the other holds of its group. GROUP is a
# digest of the key and the ledgers. FIRST is the position of the ledger that will store the key, or `all` for an atomic
# reservation. SHAPE is a digest of the ledgers and their signs. Names that release 0.6 has stored end after RANDOM.
# A refund has the same GROUP as its order, so an attempt that meets other signs moves to the group `GROUP-SHAPE`.

_KEY_IS_USED = ("accepted", "request-id-conflict", "erased")
_FNV_PRIME = 2**88 + 0x13B
_FNV_MASK = 2**128 - 1


def _digest(text: str) -> str:
    """FNV-1a with 128 bits. All clients must agree on it, and not every browser has SHA-256."""
    value = 0x6C62272E07BB014262B821756295C58D
    for byte in text.encode():
        value = (value ^ byte) * _FNV_PRIME & _FNV_MASK
    return f"{value:032x}"


def _has_tag(id: str) -> bool:
    return ":@" in f":{id}"


async def _is_tagged(caller: _Caller, id: str) -> bool:
    """Only an atomic request reveals whether the cluster treats an `@` as a tag."""
    if not _has_tag(id):
        return False
    query = Prepared(None, _encoded({"kind": "ledger", "id": id, "query": "balance"}), lambda _: None)
    try:
        await _atomic_request(caller, [query], None).send(is_urgent=True)
    except NotCommitted:
        raise
    except HoldfastError:
        return False
    return True


def _key_without_history(key: str, id: str) -> HoldfastError:
    message = (
        f"the key {key!r} was used on the ledger {id!r}, whose history no longer shows for which call. Nothing more"
        " was charged. Check your own records, and use a new key if this call has not been paid"
    )
    return HoldfastError(409, {"code": "request-id-conflict", "message": message, "id": id})


def _key_used_up(key: str, id: str) -> HoldfastError:
    message = f"a refused settlement has used up the key {key!r}, so the call is not paid: use a new key"
    if _has_tag(id):
        # A lookup cannot tell a fence from a refused settlement.
        message = (
            f"the key {key!r} was used up on the ledger {id!r}, by a reservation with another first ledger or by a"
            " refused settlement. Nothing more was charged. To retry that call, use its original ledgers, order and"
            " options; for a different call, use a new key"
        )
    return HoldfastError(409, {"code": "request-id-conflict", "message": message})


def _key_paid_another_call(key: str, id: str) -> HoldfastError:
    message = (
        f"the key {key!r} has already paid on the ledger {id!r}, for a call with other ledgers or signs. Nothing more"
        " was charged. To retry that call, use its original ledgers; for a different call, use a new key"
    )
    return HoldfastError(409, {"code": "request-id-conflict", "message": message, "id": id})


def _is_negative(amount: object) -> bool:
    """Accepts any value, because it is the node that rejects an invalid estimate."""
    return str(amount).startswith("-")


def _first_and_shape(hold: str) -> tuple[str, str]:
    """Both are empty if an older client has named the hold."""
    parts = hold.split(".")
    return (parts[1], parts[2]) if len(parts) == 3 and hold.startswith("attempt~") else ("", "")


class _Payment:
    """The payment for one call, which all of its attempts share."""

    def __init__(self, caller: _Caller, key: str, estimates: dict[str, int]) -> None:
        self._caller = caller
        self._key = key
        self._estimates = estimates
        digests = {id: _digest(id) for id in estimates}
        # Every attempt computes the same order, in every language.
        self.ledgers = sorted(digests, key=digests.__getitem__)
        self._group = f"attempt~{_digest(' '.join([key, *sorted(digests.values())]))}"
        self._shape = _digest(
            "".join(("-" if _is_negative(estimates[id]) else "+") + digests[id] for id in self.ledgers)
        )[16:]
        self._used_by_other_calls: set[str] = set()
        self._chosen_by_other_calls: set[str] = set()
        self._has_met_other_signs = False
        # The first ledger of each open attempt, by its hold, in the order in which they were seen.
        self._open_attempts: dict[str, str] = {}

    @property
    def prefix(self) -> str:
        """A hold that does not begin with it must be replaced, because another call's settlement would release it."""
        return f"{self._group}-{self._shape}~" if self._has_met_other_signs else f"{self._group}~"

    def hold_name(self, attempt: str, first: str | None) -> str:
        return f"{self.prefix}{attempt}.{'all' if first is None else self.ledgers.index(first)}.{self._shape}"

    def default_first_ledger(self) -> str:
        """Avoids the first ledgers of other calls, where this one would count as a duplicate."""
        return min(self.ledgers, key=(self._used_by_other_calls | self._chosen_by_other_calls).__contains__)

    async def first_ledgers_in_use(self, replies: dict[str, Any]) -> list[str]:
        """The ledgers on which open attempts will settle. `replies` are from this attempt's reservation, by ledger.

        Each attempt reserves on all ledgers before it looks, so at least one of any two sees the other.
        The oldest attempt comes first. It may have begun its work, and then cannot follow the others.
        """
        if len(self.ledgers) == 1:
            return []
        held_by_others = {id: replies[id]["held"] / abs(int(by)) - 1 for id, by in self._estimates.items()}
        # Any ledger would do, and this one probably has the shortest list.
        quietest = min(held_by_others, key=held_by_others.__getitem__)
        by_position = {str(position): id for position, id in enumerate(self.ledgers)}
        holds = {each["hold"]: each for each in await self._attempts_on(quietest)}
        self._open_attempts = {hold: first for hold, first in self._open_attempts.items() if hold in holds}
        for each in sorted(holds.values(), key=operator.itemgetter("until")):
            is_same = self._compare(quietest, each["hold"], each["by"])
            first = by_position.get(_first_and_shape(each["hold"])[0])
            if first and is_same:
                self._open_attempts[each["hold"]] = first
            elif first:
                self._chosen_by_other_calls.add(first)
        return list(self._open_attempts.values())

    def attempts_elsewhere(self, first: str) -> dict[str, str]:
        """The open attempts that were last seen with another first ledger: that ledger, by their holds."""
        return {hold: ledger for hold, ledger in self._open_attempts.items() if ledger != first}

    async def _attempts_on(self, id: str) -> list[Any]:
        """Includes expired holds, because their attempts can still settle."""
        page = await _read_ledger(self._caller, id, f"/attempts?prefix={self._group}", "reply")
        return list(page["holds"])

    async def is_made(self, first: str) -> bool:
        """Whether the key is used on the first ledger, or on another one by a settlement of the same ledgers."""
        results = await _look_up(self._caller, [("ledger", id, f"settle:{self._key}") for id in self._estimates])
        codes = [each.code if isinstance(each, HoldfastError) else each for each in results]
        outcomes = dict(zip(self._estimates, codes, strict=True))
        # On a tagged ledger, the erased command may have been a fence or another call's atomic settlement.
        is_in_doubt = outcomes[first] == "erased" and await _is_tagged(self._caller, first)
        if outcomes[first] in _KEY_IS_USED and not is_in_doubt:
            return True
        for id, outcome in outcomes.items():
            if outcome in _KEY_IS_USED and id not in self._used_by_other_calls:
                if await self.is_made_on(id):
                    return True
                self._used_by_other_calls.add(id)
        if outcomes[first] == "refused" or is_in_doubt:
            raise _key_used_up(self._key, first)
        for each in results:
            if isinstance(each, HoldfastError) and each.code not in _KEY_IS_USED:
                raise each
        return False

    def _compare(self, id: str, hold: str, estimate: int) -> bool:
        """Whether a hold on this ledger has this call's shape. Remembers if it shares the group with other signs."""
        _, shape = _first_and_shape(hold)
        is_same = shape == self._shape if shape else _is_negative(estimate) == _is_negative(self._estimates[id])
        self._has_met_other_signs |= not is_same and hold.startswith(f"{self._group}~")
        return is_same

    def is_same_call(self, id: str, settled: LedgerSettled) -> bool:
        hold = settled["hold"]
        ids = {id, *(change["id"] for change in settled.get("also") or [] if change.get("hold") == hold)}
        may_be_same = bool(_first_and_shape(hold)[1]) or ids == set(self._estimates)
        return may_be_same and self._compare(id, hold, settled["estimate"])

    async def settlement_on(self, id: str) -> LedgerSettled | None:
        key = f"settle:{self._key}"
        return await _find_settlement(self._caller, id, lambda event: event.get("requestID") == key)

    async def is_made_on(self, id: str) -> bool:
        """Whether it is this call that has used the key on that ledger."""
        if settled := await self.settlement_on(id):
            is_same = self.is_same_call(id, settled)
            if not is_same and _first_and_shape(settled["hold"])[0] == "all":
                raise _key_paid_another_call(self._key, id)
            return is_same

        def is_forwarded(event: Any) -> bool:
            return bool(event["data"].get("from") == id and event["data"]["hold"].startswith(self._group))

        # The event was trimmed or erased, but each other ledger of the call has recorded its own part.
        for other in self._estimates:
            if other != id and (settled := await _find_settlement(self._caller, other, is_forwarded)):
                return self._compare(other, settled["hold"], settled["estimate"])
        raise _key_without_history(self._key, id)


# Keeps an atomic attempt from charging a ledger that a non-atomic attempt charges under the same key.
#
# A forwarded charge stores no key. So before it settles, a non-atomic attempt uses up the key on its other tagged
# ledgers, with a command that is always refused. The ledger then admits either that fence or an atomic settlement.


async def _ledgers_to_fence(caller: _Caller, ids: list[str]) -> list[str]:
    tagged = [id for id in ids if _has_tag(id)]
    return tagged if len(ids) > 1 and tagged and await _is_tagged(caller, tagged[0]) else []


async def _fence(caller: _Caller, ids: list[str], key: str, payment: _Payment) -> None:
    """Raises the error that the settlement would get if these ledgers were its first."""
    ledgers = [_Preparer(_EntityRequests(caller, "ledger", id)) for id in ids]
    requests = [ledger._send("release", {"hold": "attempt~fence"}, key, None) for ledger in ledgers]
    for id, result in zip(ids, await _perform_batch(caller, requests, is_urgent=True), strict=True):
        if isinstance(result, Refused) or not isinstance(result, HoldfastError):
            continue
        if result.code not in _KEY_IS_USED:
            raise result
        # The key of a different call serves as a fence too, once it has committed.
        [outcome] = await _look_up(caller, [("ledger", id, key)])
        if isinstance(outcome, HoldfastError) and outcome.code not in _KEY_IS_USED:
            raise outcome
        if outcome == "unused" or (outcome != "refused" and await payment.is_made_on(id)):
            raise result


# Reserves on several ledgers, and settles or releases.

# As many as one batch and one `also` take.
_LEDGERS_MAX = 1_000
_RELEASE_IN_DEFAULT = 300
_RELEASE_IN_MAX = 366 * 86_400
# The first ledger decides a strict settlement. The other holds last so much longer, as it reaches them later.
_DELIVERY_SECONDS = 60
# How many refusing ledgers a client remembers.
_REFUSING_MAX = 10_000
# How often holds are renewed, and how often an attempt changes its first ledger, before the client gives that up.
_RENEWALS_MAX = 3
_REORDERINGS_MAX = 8
_RAN_OUT = "reserving repeatedly took longer than release_in, so the work was not started: retry, or raise release_in"
_ORDERS_DIFFER = "concurrent attempts have not agreed on the first ledger, so the work was not started: retry"
_OTHER_ATTEMPT_FAILED = "another attempt was settling under this key, but has not paid: call settle() again"

_ReservationState = Literal["open", "settling", "settled", "duplicate", "failed", "releasing", "released"]


class LedgerEstimate(TypedDict):
    """What to set aside on one ledger: negative for credits, with a `min`; positive for a quota, with a `max`."""

    by: int
    min: NotRequired[int | None]
    max: NotRequired[int | None]


class LedgerReservation:
    """The holds of one paid call, for one thread at a time. Each client's subclass has `settle` and `release`."""

    # So that a misspelt `cost` is an error, and does not charge the estimate.
    __slots__ = (
        "_also",
        "_caller",
        "_cost",
        "_estimates",
        "_failure",
        "_has_ended",
        "_id",
        "_is_copied",
        "_is_strict",
        "_key",
        "_may_be_held",
        "_note",
        "_release_in",
        "_settlement",
        "_state",
        "_to_fence",
        "_wait",
        "name",
        "receipt",
    )

    def __init__(
        self,
        caller: _Caller,
        estimates: dict[str, LedgerEstimate],
        key: str | None,
        release_in: int | None,
        note: str | None,
        wait: int,
        strict: bool = False,
    ) -> None:
        _require("the number of ledgers", len(estimates), 1, _LEDGERS_MAX)
        if unknown := {name for estimate in estimates.values() for name in estimate} - {"by", "min", "max"}:
            raise ValueError(f"an estimate has only by, min and max, not {', '.join(sorted(unknown))}")
        for id, estimate in estimates.items():
            _required(f"the estimate for {id!r}", estimate.get("by"))
        wait = 10 if wait is None else wait
        key = None if key is None else _id_text(key)
        # The node would refuse these only after the work is done.
        if wait not in range(61):
            raise ValueError(f"wait is a whole number of seconds from 0 to 60, not {wait!r}")
        if key is not None and not re.fullmatch(r"[!-~]{1,248}", key):
            raise ValueError(f"the key {key!r} is not 1 to 248 visible ASCII characters, without spaces")
        # Once it is settled: the first ledger's receipt.
        self.receipt: Receipt[LedgerSettleReply] | None = None
        self._caller = caller
        self._estimates = {_id_text(id): estimate.copy() for id, estimate in estimates.items()}
        self._key = key
        self._begin_attempt(self._first_ledger(), self._payment())
        self._is_strict = strict
        # Whether changes are refused.
        self._has_ended = False
        self._release_in = release_in
        self._wait = int(wait)
        self._state: _ReservationState = "open"
        self._cost: int | dict[str, int] | None = None
        self._note = note
        self._also: list[LedgerAlso] = _FreezableList()
        self._may_be_held: list[str] = []
        self._to_fence: list[str] = []
        self._settlement: dict[str, Any] = {}
        self._failure: Exception | None = None
        self._is_copied = False

    def __getstate__(self) -> object:
        """Any of the copies may end it, so none knows that it was dropped."""
        self._is_copied = True
        return super().__getstate__()

    def __del__(self) -> None:
        # The member is missing if the arguments were refused.
        if not getattr(self, "_is_copied", True) and self._state == "open" and self._may_be_held:
            self._warn("it was dropped without settle() or release()")

    @property
    def state(self) -> _ReservationState:
        """Only `settled` has charged something. `duplicate` means that another reservation has paid for the key."""
        return self._state

    @property
    def cost(self) -> int | dict[str, int] | None:
        """The real amount, without a sign: one for all ledgers, or by id. Ledgers without one pay their estimate."""
        return self._cost

    @cost.setter
    def cost(self, cost: int | dict[str, int]) -> None:
        self._require_unsettled()
        self._amounts(cost)
        self._cost = cost

    @property
    def note(self) -> str | None:
        """The reason for the charge. The events record its first 256 bytes."""
        return self._note

    @note.setter
    def note(self, note: str | None) -> None:
        self._require_unsettled()
        self._note = note

    @property
    def also(self) -> list[LedgerAlso]:
        """Further changes that follow the charge, as {"kind": "counter", "id": "usage", "by": 37}."""
        return self._also

    @also.setter
    def also(self, also: list[LedgerAlso]) -> None:
        if also:
            self._require_unsettled()
        self._also = _frozen(also) if self._has_ended else also

    def _require_unsettled(self) -> None:
        if self._has_ended:
            # A stream's error handler may swallow the exception.
            self._warn(_TOO_LATE)
            raise builtins.RuntimeError(_TOO_LATE)
        # An exception has ended the block. Another one, from the caller's `finally`, would hide it.
        if self._state in ("releasing", "released"):
            self._warn(_TOO_LATE)

    def _amounts(self, cost: int | dict[str, int]) -> dict[str, int]:
        """What each ledger is charged, with the sign of its estimate."""
        amounts = {id: estimate["by"] for id, estimate in self._estimates.items()}
        costs = cost if isinstance(cost, dict) else dict.fromkeys(amounts, cost)
        for id, given in zip(map(_id_text, costs), costs.values(), strict=True):
            if id not in amounts:
                raise ValueError(f"nothing is reserved on {id!r}")
            amount = _whole_number(given)
            if amount is None or not 0 <= amount < 2**63:
                raise ValueError(f"a cost is a whole number without a sign, not {given!r}")
            if self._is_strict and amount > abs(amounts[id]):
                raise ValueError(f"the cost {amount} is above the estimate for {id!r}, and the reservation is strict")
            amounts[id] = amount if amounts[id] > 0 else -amount
        return amounts

    # Changes of state, which happen before anything is sent

    def _end(self) -> None:
        if not self._has_ended:
            self._has_ended = True
            self._cost = _frozen(self._cost)
            self._also = _frozen(self._also)

    def _begin_settling(self) -> None:
        if self._state in ("releasing", "released"):
            raise builtins.RuntimeError(f"the reservation is {self._state}, so nothing is charged: reserve again")
        if self._state != "open":
            return
        self._end()
        try:
            amounts = self._amounts({} if self._cost is None else self._cost)
            also = [{**change, "id": _id_text(change["id"])} if "id" in change else change for change in self._also]
            shared = {
                "hold": self.name,
                "note": _storable_note(self._note),
                **({"strict": True} if self._is_strict else {}),
            }
            # A copy, as each repetition must send the same bytes.
            self._settlement = json.loads(_encoded(self._new_settlement(amounts, shared, also)))
        except (TypeError, ValueError) as error:
            self._fail(error)
        else:
            self._state = "settling"

    def _new_settlement(self, amounts: dict[str, int], shared: dict[str, Any], also: list[Any]) -> dict[str, Any]:
        (_, by), *others = amounts.items()
        forwarded = [{"id": id, "by": amount, "hold": self.name} for id, amount in others]
        return {**shared, "by": by, "also": forwarded + also}

    def _begin_releasing(self) -> None:
        if self._state in ("settling", "settled"):
            raise builtins.RuntimeError(
                f"the reservation is {self._state}, so it cannot be released. To refund it, add the amount again"
            )
        if self._state == "open":
            self._state = "releasing"

    def _abandon(self, cause: object) -> None:
        """An exception has ended the block. Nobody sees one that only cancels a task or closes a generator."""
        self._begin_releasing()
        if self._cost and not isinstance(cause, Exception):
            self._warn(f"its cost is dropped by {type(cause).__name__}. To charge it, call settle() in a `finally`")

    def _fail(self, error: Exception) -> None:
        self._failure = error
        self._state = "failed"
        self._warn(error)

    def _warn(self, error: Exception | str) -> None:
        """Its caller may have been cancelled, or may be handling another error."""
        ledgers = ", ".join(self._estimates)
        _log.warning("the reservation %s on %s is left in the state %s: %s", self.name, ledgers, self._state, error)

    # Requests. `_reserve`, `_settle` and `_release` return their errors, as they may run without a caller.

    def _prepared(self, id: str, command: str, body: dict[str, Any], key: str) -> Prepared[Receipt[Any]]:
        return _Preparer(_EntityRequests(self._caller, "ledger", id))._send(command, body, key, None)

    def _step_key(self, step: str) -> str:
        """It has no time, so it is sent at any age. That is safe, because a hold ends only once."""
        return f"{_KEY_MARK}{step}:{self._id}"

    def _settlement_key(self) -> str:
        return f"settle:{self._key}" if self._key else self._step_key("settle")

    def _payment(self) -> _Payment | None:
        amounts = {id: estimate.get("by", 0) for id, estimate in self._estimates.items()}
        return _Payment(self._caller, self._key, amounts) if self._key else None

    def _first_ledger(self) -> str:
        return next(iter(self._estimates))

    def _begin_attempt(self, first: str, payment: _Payment | None) -> None:
        self._estimates = {first: self._estimates[first], **self._estimates}
        # New for each attempt, so that one that fails does not end the holds of another.
        self._id = os.urandom(10).hex()
        self.name = payment.hold_name(self._id, first) if payment else self._id

    async def _reserve(self) -> HoldfastError | None:
        try:
            if not await self._hold_unless_paid():
                self._state = "duplicate"
                await self._release()
        except HoldfastError as error:
            return error
        return None

    async def _hold_unless_paid(self) -> bool:
        """Returns True once all holds are known to be live, and False if the call is paid already."""
        payment = self._payment()
        if payment:
            self._to_fence = await _ledgers_to_fence(self._caller, list(self._estimates))
        renewals = reorderings = 0
        while True:
            first = self._first_ledger()
            # A hold starts after its request is sent, so this needs no comparison with a node's clock.
            live_until = time.monotonic() + float(self._release_in or _RELEASE_IN_DEFAULT)
            try:
                replies = await self._reserve_on_all(self._step_key(f"reserve-{renewals}"))
            except HoldfastError as error:
                if error.code not in ("refused", "keys-full"):
                    raise
                if payment and await payment.is_made(first):
                    return False
                if payment and await self._change_group(payment):
                    continue
                raise
            if payment:
                orders_differ = any(id != first for id in await payment.first_ledgers_in_use(replies))
                # The key is looked up last: a settlement that comes after that finds these holds, and ends them.
                if await payment.is_made(first):
                    return False
                if orders_differ and reorderings < _REORDERINGS_MAX:
                    reorderings += 1
                    await self._follow_other_attempts(payment, replies)
                    continue
                if await self._change_group(payment):
                    continue
                # Two attempts that settle on different ledgers would both apply the changes in `also`.
                if orders_differ and reorderings > _REORDERINGS_MAX:
                    raise NotCommitted(0, {"code": "unavailable", "message": _ORDERS_DIFFER, "id": first})
                if orders_differ:
                    await self._end_attempts(payment.attempts_elsewhere(first))
                    # Another attempt may have ended this one in the same way, so it renews its holds and looks again.
                    reorderings += 1
                    renewals += 1
                    continue
            if time.monotonic() < live_until:
                return True
            if renewals >= _RENEWALS_MAX:
                raise NotCommitted(0, {"code": "timed-out", "message": _RAN_OUT, "id": first})
            # Reserving again extends a live hold, and checks the limits for one that has expired.
            renewals += 1

    async def _change_group(self, payment: _Payment) -> bool:
        """Begins a new attempt if this one shares its group with another call. That happens at most once."""
        if self.name.startswith(payment.prefix):
            return False
        if error := await self._release():
            raise error
        self._begin_attempt(self._first_ledger(), payment)
        return True

    async def _follow_other_attempts(self, payment: _Payment, replies: dict[str, Any]) -> None:
        """Overlapping attempts must settle on the same ledger, whose key then admits only one of them."""
        if error := await self._release():
            raise error
        # The others may have withdrawn too. Then all of them choose the same ledger.
        candidates = await payment.first_ledgers_in_use(replies) or [payment.default_first_ledger()]
        self._begin_attempt(candidates[0], payment)

    async def _end_attempts(self, attempts: dict[str, str]) -> None:
        """Releases the holds of attempts that do not follow, as they may have died. They then cannot settle.

        Each one's first ledger comes first, because the attempt must stay visible for as long as it can settle.
        """
        for hold, first in attempts.items():
            for ids in ([first], [id for id in self._estimates if id != first]):
                requests = [self._prepared(id, "release", {"hold": hold}, _new_key()) for id in ids]
                for result in await _perform_batch(self._caller, requests, is_urgent=True):
                    if isinstance(result, HoldfastError) and not isinstance(result, Refused):
                        raise result

    async def _is_paid(self, if_unknown: bool = False) -> bool:
        payment = self._payment()
        return await payment.is_made(self._first_ledger()) if payment else if_unknown

    async def _reserve_on_all(self, key: str) -> dict[str, Any]:
        """First asks the ledgers that are refusing, one by one: holds on the others could get other calls refused."""
        requests: dict[str, Prepared[Receipt[Any]]] = {}
        note = _storable_note(self._note)
        for id, estimate in self._estimates.items():
            seconds = self._release_in
            if self._is_strict and requests:
                seconds = min((seconds or _RELEASE_IN_DEFAULT) + _DELIVERY_SECONDS, _RELEASE_IN_MAX)
            body = {**estimate, "hold": self.name, "releaseIn": seconds, "note": note}
            requests[id] = self._prepared(id, "reserve", body, key)
        since = {id: self._caller._refusing_since.get(id, math.inf) for id in requests}
        refusing = sorted((id for id in requests if since[id] < math.inf), key=since.__getitem__)
        replies: dict[str, Any] = {}
        for id in refusing:
            replies |= await self._reserve_on({id: requests.pop(id)})
        return replies | await self._reserve_on(requests)

    async def _reserve_on(self, requests: dict[str, Prepared[Receipt[Any]]]) -> dict[str, Any]:
        refusing_since = self._caller._refusing_since
        held_before = set(self._may_be_held)
        self._may_be_held += [id for id in requests if id not in held_before]
        first_error: HoldfastError | None = None
        replies: dict[str, Any] = {}
        results = await _perform_batch(self._caller, requests.values(), is_urgent=bool(held_before))
        for id, result in zip(requests, results, strict=True):
            if isinstance(result, Receipt):
                refusing_since.pop(id, None)
                replies[id] = result.reply
                continue
            if not isinstance(result, OutcomeUnknown) and id not in held_before:
                self._may_be_held.remove(id)
            if isinstance(result, Refused):
                refusing_since.setdefault(id, time.monotonic())
                if len(refusing_since) > _REFUSING_MAX:
                    refusing_since.popitem(last=False)
            if not first_error:
                result.details["id"] = id
                first_error = result
        if first_error:
            raise first_error
        return replies

    async def _settle(self) -> Exception | None:
        if self._state == "settling" and (unanswered := await self._send_settlement()):
            return unanswered
        if self._state != "settled":
            await self._release()
        return self._failure

    async def _request_settlement(self) -> Receipt[LedgerSettleReply]:
        # A reservation that release 0.11 has pickled may lack the attribute.
        others = [id for id in getattr(self, "_to_fence", []) if id != self._first_ledger()]
        if others and (payment := self._payment()):
            await _fence(self._caller, others, f"settle:{self._key}", payment)
            self._to_fence = []
        first = _EntityRequests(self._caller, "ledger", self._first_ledger())
        wait = self._wait if self._settlement["also"] and self._wait else None
        command = first.command(self._settlement_key())
        return await first.send("settle", self._settlement, command, None, wait, is_urgent=True)

    async def _send_settlement(self) -> HoldfastError | None:
        try:
            self.receipt = await self._request_settlement()
            self._state = "settled"
            if self.receipt.unfinished:
                self._warn(self.receipt.unfinished)
        except HoldfastError as error:
            return self._note_failure(await self._unless_paid(error))
        return None

    async def _unless_paid(self, error: HoldfastError) -> HoldfastError | None:
        """What a settlement's error comes to; None if another reservation has paid for the key."""
        if error.code == "erased" and not _has_tag(self._first_ledger()):
            return None
        try:
            # A node says so as soon as another settlement is under way, which may yet be lost or refused.
            if error.code in ("request-id-conflict", "erased"):
                lost = NotCommitted(error.status, {"code": error.code, "message": _OTHER_ATTEMPT_FAILED})
                return None if await self._is_paid(if_unknown=True) else lost
            # An attempt with another first ledger may have paid, and so ended this one's holds.
            return None if isinstance(error, Refused) and len(self._estimates) > 1 and await self._is_paid() else error
        except HoldfastError as failure:
            return error if isinstance(error, Refused) and not isinstance(failure, NotCommitted) else failure

    def _note_failure(self, error: HoldfastError | None) -> HoldfastError | None:
        """None stands for a call that is paid already. Returns the error if the settlement can be repeated."""
        # A call at the same time has got the answer.
        if self._state != "settling":
            return None
        if isinstance(error, (OutcomeUnknown, NotCommitted)):
            self._warn(error)
            return error
        if error:
            self._fail(error)
        else:
            self._state = "duplicate"
            self._warn("another attempt has paid for its key, so this one's work is not charged")
        return None

    async def _release(self, deadline: float = math.inf) -> HoldfastError | None:
        ids = self._may_be_held
        requests = [self._prepared(id, "release", {"hold": self.name}, self._step_key("release")) for id in ids]
        results = zip(ids, await _perform_batch(self._caller, requests, deadline, is_urgent=True), strict=True)
        # These two mean that the hold is gone.
        errors = {
            id: each
            for id, each in results
            if isinstance(each, HoldfastError) and each.code not in ("refused", "erased")
        }
        self._may_be_held = [id for id in self._may_be_held if id in errors]
        if self._may_be_held:
            error = errors[self._may_be_held[0]]
            self._warn(error)
            return error
        if self._state == "releasing":
            self._state = "released"
        return None


class BlockingLedgerReservation(LedgerReservation):
    """A reservation of `Client`. A `with` block settles it at its end, or releases it after an exception."""

    __slots__ = ()
    _caller: Cluster

    def settle(self) -> None:
        """Charges `cost`, once. After OutcomeUnknown or NotCommitted, call it again."""
        self._begin_settling()
        if error := self._complete(self._settle):
            raise error

    def release(self) -> None:
        """Ends the holds without a charge. After an error, call it again, or let them run out."""
        self._begin_releasing()
        self._end()
        if error := self._complete(self._release):
            raise error

    def _complete(self, step: Callable[[], collections.abc.Coroutine[Any, Any, Exception | None]]) -> Exception | None:
        try:
            return self._caller._complete(step)
        except builtins.BaseException as cause:
            # A worker that ends with os._exit, as RQ's does, would stop the thread in silence.
            self._warn(f"{type(cause).__name__} has interrupted it. A thread goes on, and close() waits for that")
            raise

    def __enter__(self) -> BlockingLedgerReservation:
        return self

    def __exit__(self, error_type: object, error: object, _: object) -> None:
        if error_type and self._state == "open":
            self._abandon(error)
            self._complete(self._release)
        elif not error_type and self._state in ("open", "settling"):
            self.settle()


# Reserves on all ledgers in one atomic request, and settles or releases in another.


class _AtomicReservation(LedgerReservation):
    """Has the states of any reservation, and replaces its requests."""

    __slots__ = ()

    def _begin_attempt(self, first: str, payment: _Payment | None) -> None:
        super()._begin_attempt(first, None)
        if payment:
            self.name = payment.hold_name(self._id, None)

    def _request(self, command: str, bodies: dict[str, Any], key: str) -> _AtomicRequest[Receipt[Any]]:
        parts = [{"id": id, "command": command, "payload": body} for id, body in bodies.items()]
        # Every ledger stores it, so none is charged twice, whichever other ledgers an attempt lists.
        settlement_key = self._settlement_key() if self._key and command != "release" else None
        return _AtomicRequest(self._caller, "ledger", parts, [_receipt] * len(parts), key, settlement_key)

    async def _hold_unless_paid(self) -> bool:
        shared = {"hold": self.name, "releaseIn": self._release_in, "note": _storable_note(self._note)}
        bodies = {id: {**estimate, **shared} for id, estimate in self._estimates.items()}
        for renewals in range(_RENEWALS_MAX + 1):
            live_until = time.monotonic() + float(self._release_in or _RELEASE_IN_DEFAULT)
            request = self._request("reserve", bodies, self._step_key(f"reserve-{renewals}"))
            self._may_be_held = list(bodies)
            try:
                await request.send(is_urgent=renewals > 0)
            except HoldfastError as error:
                if renewals == 0 and not isinstance(error, OutcomeUnknown):
                    self._may_be_held = []
                if error.code in ("refused", "keys-full") and await self._shows_paid(error.details.get("payment")):
                    return False
                raise
            if await self._shows_paid(request.payment):
                return False
            if time.monotonic() < live_until:
                return True
        raise NotCommitted(0, {"code": "timed-out", "message": _RAN_OUT})

    async def _shows_paid(self, payment: dict[str, str] | None) -> bool:
        """Follows the node's decision. There is none if a lookup has failed, or a stored reply names no call."""
        if not payment or not self._key:
            return await self._is_paid()
        if payment["outcome"] == "other-call":
            raise _key_paid_another_call(self._key, payment["id"])
        if payment["outcome"] == "refused":
            raise _key_used_up(self._key, payment["id"])
        return payment["outcome"] == "paid"

    async def _unless_paid(self, error: HoldfastError) -> HoldfastError | None:
        payment = error.details.get("payment") or {}
        if self._key and payment.get("outcome") == "other-call" and not isinstance(error, Refused):
            return _key_paid_another_call(self._key, payment["id"])
        return None if payment.get("outcome") == "paid" else await super()._unless_paid(error)

    async def _is_paid(self, if_unknown: bool = False) -> bool:
        if not self._key:
            return if_unknown
        paid = await self._ledgers_paid(self._key)
        if not paid or not (payment := self._payment()):
            return False
        # The key alone does not show which call has paid. Any ledger that still has the event does.
        for id in paid:
            if settled := await payment.settlement_on(id):
                if not payment.is_same_call(id, settled):
                    raise _key_paid_another_call(self._key, id)
                return True
        raise _key_without_history(self._key, paid[0])

    async def _ledgers_paid(self, key: str) -> list[str]:
        ids = list(self._estimates)
        results = await _look_up(self._caller, [("ledger", id, self._settlement_key()) for id in ids])
        paid = []
        for id, result in zip(ids, results, strict=True):
            if (result.code if isinstance(result, HoldfastError) else result) in _KEY_IS_USED:
                paid.append(id)
            elif isinstance(result, HoldfastError):
                raise result
        if not paid and "refused" in results:
            raise _key_used_up(key, ids[results.index("refused")])
        return paid

    def _new_settlement(self, amounts: dict[str, int], shared: dict[str, Any], also: list[Any]) -> dict[str, Any]:
        bodies = {id: {**shared, "by": by} for id, by in amounts.items()}
        bodies[self._first_ledger()]["also"] = also
        return bodies

    async def _request_settlement(self) -> Receipt[Any]:
        wait = self._wait if self._settlement[self._first_ledger()]["also"] else None
        request = self._request("settle", self._settlement, self._settlement_key())
        return (await request.send(wait or None, is_urgent=True))[0]

    async def _release(self, deadline: float = math.inf) -> HoldfastError | None:
        if len(self._may_be_held) == len(self._estimates):
            bodies = {id: {"hold": self.name} for id in self._may_be_held}
            try:
                await self._request("release", bodies, self._step_key("release-all")).send(None, True, deadline)
                self._may_be_held = []
            except HoldfastError as error:
                if error.code not in ("refused", "erased"):
                    self._warn(error)
                    return error
        # If one hold is gone, as after an erasure, the others must be released separately.
        return await super()._release(deadline)


# The blocking client's methods that open a reservation.


class _BlockingAtomicReservation(BlockingLedgerReservation, _AtomicReservation):
    __slots__ = ()


def _open_reservation(
    self: Cluster,
    estimates: dict[str, LedgerEstimate],
    *,
    key: str | None = None,
    release_in: int | None = None,
    note: str | None = None,
    wait: int = 10,
    strict: bool = False,
    atomic: bool = False,
) -> BlockingLedgerReservation:
    """As `reserve`, for work that outlives a block. End the reservation with `settle` or `release`."""
    reservation = _BlockingAtomicReservation if atomic else BlockingLedgerReservation
    hold = reservation(self, estimates, key, release_in, note, wait, strict)
    try:
        if error := _result_of(hold._reserve()):
            raise error
    except builtins.BaseException:
        with contextlib.suppress(HoldfastError):
            hold.release()
        raise
    return hold


@contextlib.contextmanager
def _reserve(
    self: Cluster,
    estimates: dict[str, LedgerEstimate],
    *,
    key: str | None = None,
    release_in: int | None = None,
    note: str | None = None,
    wait: int = 10,
    strict: bool = False,
    atomic: bool = False,
) -> Iterator[BlockingLedgerReservation]:
    """Reserves on all these ledgers or on none, and settles `cost` at the end of the block.

    An exception releases the holds. If the process dies, they run out after `release_in` seconds, by default 300.
    `key`: the call's id, which is charged once. If it is paid already, the block begins in the state `duplicate`.
    `atomic`: reserve in one atomic request, and settle in another. The ids must share a tag.
    `strict`: refuse to settle once the holds have run out, or above an estimate.
    `wait`: the longest wait for the other ledgers, in seconds; `receipt.unfinished` says if one is not charged.
    Waiting keeps them from falling behind until their holds run out.
    A `Refused` names its ledger in `details["id"]`.
    """
    with _open_reservation(
        self, estimates, key=key, release_in=release_in, note=note, wait=wait, strict=strict, atomic=atomic
    ) as hold:
        yield hold

"""###
