"""A service with a rate limit, a quota and a bill for each customer. See docs/start/first-service.md."""

import os
from functools import cache
from typing import Annotated

from fastapi import Depends, FastAPI, HTTPException, Query
from holdfast import Client, HoldfastError, Refused

QUOTA = 100
CALLS_PER_MINUTE = 600
CENTS_PER_UNIT = 2
app = FastAPI()


@cache
def connect() -> Client:
    return Client(os.environ["HOLDFAST_URLS"])


@app.post("/use/{customer}")
def use(
    customer: str,
    call: Annotated[str, Query(pattern="^[!-~]{1,128}$")],
    amount: Annotated[int, Query(gt=0, le=QUOTA)],
    client: Annotated[Client, Depends(connect)],
) -> int:
    """Returns what the customer has used so far."""
    commands = [
        client.counter(f"rate:@{customer}").prepare.add(1, max=CALLS_PER_MINUTE, expires_in=60),
        client.counter(f"units:@{customer}").prepare.add(amount, max=QUOTA),
        client.counter(f"bill:@{customer}").prepare.add(amount * CENTS_PER_UNIT),
    ]
    try:
        _, usage, _ = client.atomic(commands, key=call)
        return usage.reply
    except Refused as refused:
        raise HTTPException(429, f"{refused.refusal['balance']} of {refused.refusal['max']} are used") from refused
    except HoldfastError as error:
        if error.code != "request-id-conflict":
            raise
        raise HTTPException(409, f"call {call} had another amount") from error
