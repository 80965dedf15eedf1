"""Clients for Holdfast's built-in kinds: `Client` blocks, and `AsyncClient` is for asyncio."""

# ruff: noqa: F403 - The generated module decides which types the kinds have.

from ._async import AsyncClient as AsyncClient
from ._async import AsyncCounter as AsyncCounter
from ._async import AsyncKind as AsyncKind
from ._async import AsyncLedger as AsyncLedger
from ._async import key_of as key_of
from ._async_reservations import AsyncLedgerReservation as AsyncLedgerReservation
from ._entities import Kind as Kind
from ._errors import HoldfastError as HoldfastError
from ._errors import IncompleteBatch as IncompleteBatch
from ._errors import NotCommitted as NotCommitted
from ._errors import OutcomeUnknown as OutcomeUnknown
from ._errors import Refused as Refused
from ._errors import Undelivered as Undelivered
from ._printed import Client as Client
from ._printed import Counter as Counter
from ._printed import Ledger as Ledger
from ._requests import NO_KEY as NO_KEY
from ._reservations import BlockingLedgerReservation as BlockingLedgerReservation
from ._reservations import LedgerEstimate as LedgerEstimate
from ._reservations import LedgerReservation as LedgerReservation
from ._reservations import LedgerStanding as LedgerStanding
from ._results import Aggregated as Aggregated
from ._results import AggregatedGroup as AggregatedGroup
from ._results import Change as Change
from ._results import Erased as Erased
from ._results import Listed as Listed
from ._results import Prepared as Prepared
from ._results import Receipt as Receipt
from ._results import Recorded as Recorded
from ._results import Snapshot as Snapshot
from ._schemas import *
