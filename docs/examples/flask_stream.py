"""Charges one credit for each streamed word. Run it with `flask --app flask_stream run`.

See docs/guides/paid-streams.md.
"""

import os
import time
from collections.abc import Iterator

from flask import Flask, Response, request
from holdfast import Client, LedgerEstimate, Refused

app = Flask(__name__)
client = Client(os.environ["HOLDFAST_URLS"])


def paid_words(org: str, call: str, prompt: str) -> Iterator[str]:
    estimates: dict[str, LedgerEstimate] = {f"credit:@{org}": {"by": -100, "min": 0}}
    hold = client.open_reservation(estimates, note=call, release_in=10)
    hold.cost = 0
    try:
        yield ""  # The view consumes this item.
        for count, word in enumerate(prompt.split(), 1):
            time.sleep(0.01)  # Stands in for the model.
            hold.cost = count
            yield word.upper() + "\n"
    finally:
        hold.settle()
    yield "[DONE]\n"


@app.post("/chat/<org>")
def chat(org: str) -> Response:
    stream = paid_words(org, request.args["call"], request.args["prompt"])
    try:
        next(stream)
    except Refused as refused:
        return Response(str(refused), 402, mimetype="text/plain")
    return Response(stream, mimetype="text/plain")
