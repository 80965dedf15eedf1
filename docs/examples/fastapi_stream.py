"""Charges one credit for each streamed word. Run it with `uvicorn fastapi_stream:app`.

See docs/guides/paid-streams.md.
"""

import asyncio
import os
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Annotated

from fastapi import Depends, FastAPI, HTTPException
from fastapi.responses import StreamingResponse
from holdfast import AsyncClient, AsyncLedgerReservation, LedgerEstimate, Refused

client = AsyncClient(os.environ["HOLDFAST_URLS"])


@asynccontextmanager
async def lifespan(app: FastAPI) -> AsyncIterator[None]:
    async with client:  # Its end waits for the last settlements.
        yield


app = FastAPI(lifespan=lifespan)


async def paid(org: str, call: str) -> AsyncIterator[AsyncLedgerReservation]:
    try:
        estimates: dict[str, LedgerEstimate] = {f"credit:@{org}": {"by": -100, "min": 0}}
        hold = await client.open_reservation(estimates, note=call, release_in=10)
    except Refused as refused:
        raise HTTPException(429 if refused.retry_after else 402, str(refused)) from refused
    hold.cost = 0
    try:
        yield hold
    finally:
        await hold.settle()


@app.post("/chat/{org}")
async def chat(
    prompt: str, hold: Annotated[AsyncLedgerReservation, Depends(paid, scope="request")]
) -> StreamingResponse:
    async def words() -> AsyncIterator[str]:
        for count, word in enumerate(prompt.split(), 1):
            await asyncio.sleep(0.01)  # Stands in for the model.
            hold.cost = count
            yield word.upper() + "\n"
        await hold.settle()
        yield "[DONE]\n"

    return StreamingResponse(words())
