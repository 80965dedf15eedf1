"""Performs the calls of `drivers.py` with `Client` or `AsyncClient`."""

import asyncio
import contextlib
import functools
import inspect
import json
import math
import os
import pickle
import sys
import time
from collections.abc import AsyncIterator, Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import holdfast

IS_ASYNC = sys.argv[1] == "asyncio"


class Driver:
    def __init__(self) -> None:
        self.client: Any = None
        self.prepared: list[Any] = []
        self.hold: Any = None
        self.error_key = ""
        self.callers: list[asyncio.Task[None]] = []
        self.is_counting = False
        self.counted: list[tuple[float, float, Any]] = []

    def revive(self, value: dict[str, Any]) -> Any:
        values = {"NaN": math.nan, "Infinity": math.inf, "NO_KEY": holdfast.NO_KEY, "set": {1}}
        return (values | {"error key": self.error_key})[value["$"]] if "$" in value else value

    def describe(self, result: Any) -> Any:
        if isinstance(result, holdfast.HoldfastError):
            # Every error goes the way to another process.
            error = pickle.loads(pickle.dumps(result))
            assert str(error) == str(result)
            if isinstance(error, holdfast.OutcomeUnknown):
                self.error_key = error.key
            detail = error.refusal["balance"] if isinstance(error, holdfast.Refused) else error.code
            return f"{type(error).__name__} {error.status} {detail}"
        if isinstance(result, holdfast.Receipt):
            return f"replayed {result.reply}" if result.replayed else result.reply
        return result

    async def outcome(self, call: dict[str, Any]) -> Any:
        try:
            return self.describe(await self.perform(call))
        except holdfast.HoldfastError as error:
            return self.describe(error)
        except (ValueError, TypeError):
            return "invalid"
        except (AttributeError, RuntimeError) as error:
            if "reservation" not in str(error).lower():
                raise
            return "invalid"

    async def perform(self, call: dict[str, Any]) -> Any:
        options = call.get("options", {})
        match call["call"]:
            case "client":
                if self.client:
                    # An earlier case may have left a settlement to its mock.
                    self.client._resender.steps.clear()
                    await run(self.client.close)
                self.client = (holdfast.AsyncClient if IS_ASYNC else holdfast.Client)(call["urls"], **options)
            case "add":
                return await run(lambda: self.client.counter(call["id"]).add(call["body"], **options))
            case "balance":
                return await run(lambda: self.client.counter(call["id"]).balance(**options))
            case "state":
                return (await run(lambda: self.client.counter(call["id"]).state(**options))).state["balance"]
            case "history":
                return await members(self.client.counter(call["id"]).events(**options), "revision")
            case "erase":
                return (await run(lambda: self.client.counter(call["id"]).erase(**options)))["receipt"]["revision"]
            case "aggregate":
                totals = await run(lambda: self.client.counter.aggregate(**options))
                return totals.get("sum", totals["count"])
            case "entities" | "events":
                return await members(getattr(self.client.counter, call["call"])(**options), "id")
            case "follow":
                return await members(self.client.counter.follow(**options), "id", 2)
            case "batch":
                self.prepared = [
                    self.client.counter(each["id"]).prepare.add(each["body"], **each["options"])
                    for each in call["commands"]
                ] or self.prepared
                try:
                    results = await run(lambda: self.client.batch(self.prepared))
                    assert all(isinstance(each, (holdfast.Receipt, holdfast.Refused)) for each in results)
                except holdfast.IncompleteBatch as error:
                    results = pickle.loads(pickle.dumps(error)).results
                    assert not all(isinstance(each, (holdfast.Receipt, holdfast.Refused)) for each in results)
                return [self.describe(result) for result in results]
            case "transfer":
                return (await run(lambda: self.client.ledger(call["id"]).add(call["body"], **options))).reply["balance"]
            case "close":
                await run(self.client.close)
            case "atomic":
                requests = [
                    getattr(self.client.counter(each["id"]).prepare, each["call"])(each.get("body"), **each["options"])
                    for each in call["commands"]
                ]
                return [self.describe(result) for result in await run(lambda: self.client.atomic(requests, **options))]
            case "together":
                return await asyncio.gather(*map(self.outcome, call["commands"]))
            case "reserve":
                self.hold = await run(lambda: self.client.open_reservation(call["estimates"], **options))
                for each in call["commands"]:
                    await self.perform(each)
            case "block":
                async with contextlib.AsyncExitStack() as stack:
                    block = self.client.reserve(call["estimates"], **options)
                    if IS_ASYNC:
                        self.hold = await stack.enter_async_context(block)
                    else:
                        self.hold = await asyncio.to_thread(block.__enter__)
                        stack.push_async_exit(functools.partial(asyncio.to_thread, block.__exit__))
                    for each in call["commands"]:
                        await self.perform(each)
                return self.hold.state
            case "fail":
                raise ValueError("the work has failed")
            case "receipt":
                return self.hold.receipt and self.hold.receipt.reply["balance"]
            case "standing":
                return [self.hold[options["id"]].remaining, self.hold[options["id"]].expires_in is not None]
            case "settle" | "release":
                await run(getattr(self.hold, call["call"]))
            case "assign":
                for name, value in options.items():
                    setattr(self.hold, name, value)
            case "append":
                self.hold.also.append({"id": "other", "by": 1})
            case "count":
                self.hold.cost["a"] += 1
            case "status":
                return self.hold.state
            case "start":
                self.is_counting = True
                self.counted = []
                self.callers = [asyncio.create_task(self.count(call["prefix"])) for _ in range(call["callers"])]
            case "answered":
                wanted = len(self.counted) + call["count"]
                while len(self.counted) < wanted:
                    await asyncio.sleep(0.02)
            case "stop":
                self.is_counting = False
                await asyncio.gather(*self.callers)
                return self.counted
        return None

    async def count(self, prefix: str) -> None:
        while self.is_counting:
            began = time.time()
            result = await self.outcome({"call": "add", "id": f"{prefix}{len(self.counted) % 20}", "body": {"by": 1}})
            self.counted.append((time.time(), time.time() - began, result))


async def run(call: Callable[[], Any]) -> Any:
    result = call() if IS_ASYNC else await asyncio.to_thread(call)
    assert inspect.isawaitable(result) == IS_ASYNC
    return await result if IS_ASYNC else result


async def members(items: Any, name: str, count: int | None = None) -> list[Any]:
    found: list[Any] = []
    while len(found) != count:
        item = await (anext(items, None) if isinstance(items, AsyncIterator) else asyncio.to_thread(next, items, None))
        if item is None:
            break
        found.append(item[name])
    return found


def follow_clock(socket: int) -> None:
    """Each byte is a number of milliseconds, and is sent back."""
    now = time.monotonic()

    def advance() -> None:
        nonlocal now
        tick = os.read(socket, 1)
        if not tick:
            sys.exit()
        now += tick[0] / 1_000
        os.write(socket, tick)

    time.monotonic = lambda: now
    asyncio.get_running_loop().add_reader(socket, advance)


async def main() -> None:
    if "CLOCK_SOCKET" in os.environ:
        follow_clock(int(os.environ["CLOCK_SOCKET"]))
    asyncio.get_running_loop().set_default_executor(ThreadPoolExecutor(64))
    driver = Driver()
    while line := await asyncio.to_thread(sys.stdin.readline):
        print(json.dumps(await driver.outcome(json.loads(line, object_hook=driver.revive))), flush=True)


asyncio.run(main())
