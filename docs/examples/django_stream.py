"""A view for Django under ASGI that charges one credit for each streamed word.

See docs/guides/paid-streams.md.
"""

import asyncio
import os
from collections.abc import AsyncIterator

from django.http import HttpRequest, HttpResponse, HttpResponseBase, StreamingHttpResponse  # type: ignore[import-untyped]
from holdfast import AsyncClient, LedgerEstimate, Refused

client = AsyncClient(os.environ["HOLDFAST_URLS"])
running: set[asyncio.Task[None]] = set()  # The event loop keeps only weak references to tasks.


async def chat(request: HttpRequest, org: str) -> HttpResponseBase:
    call, prompt = request.GET["call"], request.GET["prompt"]
    try:
        estimates: dict[str, LedgerEstimate] = {f"credit:@{org}": {"by": -100, "min": 0}}
        hold = await client.open_reservation(estimates, note=call, release_in=10)
    except Refused as refused:
        return HttpResponse(str(refused), status=402, content_type="text/plain")
    hold.cost = 0
    lines: asyncio.Queue[str | None] = asyncio.Queue()

    async def produce() -> None:
        try:
            for count, word in enumerate(prompt.split(), 1):
                await asyncio.sleep(0.01)  # Stands in for the model.
                hold.cost = count
                lines.put_nowait(word.upper() + "\n")
        finally:
            lines.put_nowait(None)
            await hold.settle()

    task = asyncio.create_task(produce())
    running.add(task)
    task.add_done_callback(running.discard)

    async def words() -> AsyncIterator[str]:
        while line := await lines.get():
            yield line
        await task  # Raises if the work or the settlement has failed.
        yield "[DONE]\n"

    return StreamingHttpResponse(words(), content_type="text/plain")
