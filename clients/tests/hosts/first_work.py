"""Opens many reservations with keys at once, and ends when the first one may begin its work."""

import asyncio
import os

from holdfast import AsyncClient


async def call(client: AsyncClient, key: int) -> None:
    await client.open_reservation({"first_work.py": {"by": -1}}, key=str(key))
    os._exit(0)


async def main() -> None:
    client = AsyncClient(os.environ["HOLDFAST_URLS"].split(",")[0], connections_max=2)
    await asyncio.gather(*(call(client, key) for key in range(100)))


asyncio.run(main())
