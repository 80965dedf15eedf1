"""A node refuses what it cannot take now, and the clients retry without all coming back at once."""

import asyncio
import json
from typing import Any

import mocks
import pytest
from drivers import javascript
from holdfast import AsyncClient
from mocks import Answer, Script, error, ok

SECOND = {"Retry-After": "1"}
CALLS = 20


def refused_item(exchange: mocks.Exchange) -> None:
    exchange.send(200, {"results": [{"status": 503, "body": mocks.error_of("overloaded")}]})


def pauses_of_python(url: str, timeout: float) -> list[float]:
    pauses = []

    class Hasty(AsyncClient):
        async def _sleep(self, seconds: float) -> None:
            pauses.append(seconds)

    async def main() -> None:
        async with Hasty(url, timeout=timeout) as client:
            for _ in range(CALLS):
                results: Any = await client.batch([client.counter("a").prepare.add({"by": 1})])
                assert results[0].reply == 1

    asyncio.run(main())
    return pauses


def pauses_of_javascript(url: str, timeout: float) -> list[float]:
    program = f"""
        const [pauses, set] = [[], setTimeout];
        globalThis.setTimeout = (end, milliseconds, ...rest) => {{
          if (!new Error().stack.includes("at pause ")) return set(end, milliseconds, ...rest);
          pauses.push(milliseconds / 1000);
          return set(end, 0);
        }};
        const own = new Client(url, {{ timeoutMilliseconds: {timeout * 1_000} }});
        for (let call = 0; call < {CALLS}; call++) {{
          assert.equal((await own.batch([own.counter("a").prepare.add({{ by: 1 }})]))[0].reply, 1);
        }}
        console.log(JSON.stringify(pauses));"""
    pauses: list[float] = json.loads(javascript(program, url))
    return pauses


@pytest.mark.parametrize("pauses_of", [pauses_of_python, pauses_of_javascript])
@pytest.mark.parametrize(
    ("refusal", "timeout", "least", "most"),
    [
        (error(503, "overloaded", SECOND), 600, 1, 1.5),
        (error(429, "overloaded", SECOND), 600, 1, 1.5),
        (error(503, "overloaded", {"Retry-After": "0"}), 600, 0.1, 0.15),
        (refused_item, 600, 0.1, 0.15),
        # The jitter must leave time for the retry.
        (error(503, "overloaded", {"Retry-After": "3000"}), 3600, 3000, 3150),
    ],
)
def test_a_refusal_is_retried_after_a_pause_with_jitter(
    pauses_of: Any, refusal: Answer, timeout: float, least: float, most: float
) -> None:
    with mocks.running(["mock"], Script([refusal, ok] * CALLS)) as [url]:
        pauses = pauses_of(url, timeout)
    assert len(pauses) == CALLS and least <= min(pauses) and max(pauses) <= most
    assert len(set(pauses)) > CALLS / 2
