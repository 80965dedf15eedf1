"""Makes so many calls at once, and opens a file after each."""

import asyncio
import os
import sys

from holdfast import AsyncClient


async def call(client: AsyncClient) -> None:
    await client.counter("burst.py").add({"by": 1})
    os.close(os.open(os.devnull, os.O_RDONLY))


async def main() -> None:
    async with AsyncClient(os.environ["HOLDFAST_URLS"]) as client:
        await asyncio.gather(*(call(client) for _ in range(int(sys.argv[1]))))


asyncio.run(main())
