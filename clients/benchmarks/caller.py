"""Makes the calls of `tools/measure client-calls` through one Python client, and reports their CPU time and duration.

Usage: caller.py blocking|asyncio holdfast|redis|postgres ADDRESS CALLERS
Each line of the input names a job and a number of calls. The jobs are those of caller.cjs.
"""

import asyncio
import json
import random
import sys
import time
import uuid
from collections.abc import Callable
from pathlib import Path
from typing import Any

STATEMENTS = json.loads(Path(__file__).with_name("statements.json").read_text())
CUSTOMERS = 1_000
LIMIT = 10**15

# A job takes a customer and a key. With asyncio, it returns something to await.
Jobs = dict[str, Callable[[int, str], Any]]


def holdfast_jobs(url: str, is_async: bool) -> Jobs:
    import holdfast

    client = (holdfast.AsyncClient if is_async else holdfast.Client)(url)

    def metered(customer: int, key: str) -> Any:
        counters = [client.counter(f"{name}:@{customer}") for name in ("rate", "quota", "usage")]
        return client.atomic([counter.prepare.add({"by": 1, "max": LIMIT}) for counter in counters], key=key)

    def reservation(customer: int, key: str) -> Any:
        quotas = {f"{name}:@{customer}": {"by": 100, "max": LIMIT} for name in ("org", "user")}
        return client.reserve({f"credit:@{customer}": {"by": -100, "min": -LIMIT}, **quotas}, key=key)

    def paid(customer: int, key: str) -> None:
        with reservation(customer, key) as hold:
            hold.cost = 37

    async def paid_async(customer: int, key: str) -> None:
        async with reservation(customer, key) as hold:
            hold.cost = 37

    return {
        "increment": lambda customer, key: client.counter(f"bench-{customer}").add({"by": 1}, key=key),
        "read": lambda customer, _: client.counter(f"bench-{customer}").balance(),
        "metered": metered,
        "paid": paid_async if is_async else paid,
    }


def redis_jobs(address: str, is_async: bool) -> Jobs:
    import redis.asyncio

    url, script = address.split()
    client = (redis.asyncio.Redis if is_async else redis.Redis).from_url(url)
    return {
        "increment": lambda customer, key: client.evalsha(script, 0, customer, key),
        "read": lambda customer, _: client.get(f"bench-{customer}"),
    }


def psycopg_jobs(url: str) -> Jobs:
    import psycopg

    connection = psycopg.connect(url, autocommit=True, cursor_factory=psycopg.RawCursor)

    def query(name: str, *values: object) -> Any:
        return connection.execute(STATEMENTS[name], values).fetchall()

    def paid(customer: int, key: str) -> None:
        query("reserve", key, customer + 1)
        query("settle", key)

    return sql_jobs(query) | {"paid": paid}


async def asyncpg_jobs(url: str, size: int) -> Jobs:
    import asyncpg

    # asyncpg's own pool resets a connection after each use, which would double its cost.
    idle = [await asyncpg.connect(url) for _ in range(size)]

    async def query(name: str, *values: object) -> None:
        connection = idle.pop()
        await connection.fetch(STATEMENTS[name], *values)
        idle.append(connection)

    async def paid(customer: int, key: str) -> None:
        await query("reserve", key, customer + 1)
        await query("settle", key)

    return sql_jobs(query) | {"paid": paid}


def sql_jobs(query: Callable[..., Any]) -> Jobs:
    return {
        "increment": lambda customer, key: query("increment", f"bench-{customer}", key),
        "read": lambda customer, _: query("read", f"bench-{customer}"),
        "metered": lambda customer, key: query("metered", str(customer), key),
    }


async def main(runtime: str, system: str, address: str, callers: int) -> None:
    is_async = runtime == "asyncio"
    if system == "postgres":
        jobs = await asyncpg_jobs(address, callers) if is_async else psycopg_jobs(address)
    else:
        jobs = (holdfast_jobs if system == "holdfast" else redis_jobs)(address, is_async)

    async def call(job: Callable[[int, str], Any], arguments: list[tuple[int, str]]) -> None:
        while arguments:
            result = job(*arguments.pop())
            if is_async:
                await result

    for name, count in map(str.split, sys.stdin):
        arguments = [(random.randrange(CUSTOMERS), str(uuid.uuid4())) for _ in range(int(count))]
        before, start = time.process_time(), time.monotonic()
        await asyncio.gather(*(call(jobs[name], arguments) for _ in range(callers)))
        print(time.process_time() - before, time.monotonic() - start, flush=True)


asyncio.run(main(sys.argv[1], sys.argv[2], sys.argv[3], int(sys.argv[4])))
