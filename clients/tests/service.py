"""A paid service for crash tests. It reserves on three ledgers in any order, and adds each cost to a counter."""

import asyncio
import os
import random
from datetime import date
from typing import Annotated

from fastapi import FastAPI, HTTPException, Query
from holdfast import AsyncClient, LedgerEstimate, Refused

app = FastAPI()
client = AsyncClient(os.environ["HOLDFAST_URLS"])


async def ask_model(prompt: str) -> tuple[str, int]:
    """Stands in for the real work. Returns the answer and its cost."""
    await asyncio.sleep(0.1)
    if not prompt:
        raise HTTPException(502, "the model has failed")
    return prompt.upper(), len(prompt)


@app.post("/chat/{org}/{user}")
async def chat(
    org: str, user: str, call: Annotated[str, Query(pattern="^[!-~]{1,128}$")], day: date, prompt: str
) -> str:
    """For your own backend, which gives each call an id and a day. Do not let customers choose them."""
    estimates: dict[str, LedgerEstimate] = {
        f"credit:@{org}": {"by": -100, "min": 0},
        f"quota:@{org}:{day:%Y-%m}": {"by": 100, "max": 5000},
        f"quota:@{org}:{user}:{day:%Y-%m}": {"by": 100, "max": 500},
    }
    try:
        async with client.reserve(dict(random.sample([*estimates.items()], 3)), key=call, release_in=10) as hold:
            answer, cost = await ask_model(prompt)
            hold.cost = cost
            hold.also.append({"kind": "counter", "id": f"usage:{org}:{day}", "by": cost})
    except Refused as refused:
        raise HTTPException(402, f"{refused.details.get('id')}: {refused}") from refused
    return answer
