"""A service with a limit in Flask-Limiter and in slowapi. As a script, it calls the service at the given port."""

import os
import sys
import time
import urllib.error
import urllib.request

import fastapi
import flask
import flask_limiter
import holdfast.limits
import slowapi
import slowapi.errors

LIMIT = 30
CALLS = 45
URI = "holdfast://" + os.environ["HOLDFAST_URLS"].replace("http://", "")
# The nodes of a test start slowly after `killall`, and a hit that times out has an unknown outcome.
OPTIONS = {"timeout": 120}

flask_app = flask.Flask(__name__)
flask_limits = flask_limiter.Limiter(lambda: "acme", app=flask_app, storage_uri=URI, storage_options=dict(OPTIONS))
fastapi_app = fastapi.FastAPI()
fastapi_app.state.limiter = fastapi_limits = slowapi.Limiter(lambda: "acme", storage_uri=URI, storage_options=OPTIONS)  # type: ignore[arg-type]
fastapi_app.add_exception_handler(slowapi.errors.RateLimitExceeded, slowapi._rate_limit_exceeded_handler)  # type: ignore[arg-type]


@flask_app.get("/")
@flask_limits.limit(f"{LIMIT}/hour")
def in_flask() -> str:
    return ""


@fastapi_app.get("/")
@fastapi_limits.limit(f"{LIMIT}/hour")
async def in_fastapi(request: fastapi.Request) -> str:
    return ""


def status(url: str) -> int:
    while True:
        try:
            with urllib.request.urlopen(url) as response:
                return int(response.status)
        except urllib.error.HTTPError as error:
            return error.code
        except urllib.error.URLError:
            # The server starts together with this script.
            time.sleep(0.1)


if __name__ == "__main__":
    statuses = [status(f"http://127.0.0.1:{sys.argv[1]}/") for _ in range(CALLS)]
    assert statuses == [200] * LIMIT + [429] * (CALLS - LIMIT), statuses
    with holdfast.Client(os.environ["HOLDFAST_URLS"], timeout=120) as client:
        assert [counter["state"] for counter in client.counter.entities(prefix="LIMITER/")] == [{"balance": CALLS}]
