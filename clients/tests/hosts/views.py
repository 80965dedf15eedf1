"""Django's views with both clients. gunicorn forks after the blocking one has connected."""

# The framework is published without types.
# mypy: disable-error-code="import-untyped"

import os
from collections.abc import Iterator

from django.conf import settings
from django.core.wsgi import get_wsgi_application
from django.http import HttpRequest, HttpResponse, StreamingHttpResponse
from django.urls import path
from holdfast import AsyncClient, Client

client = Client(os.environ["HOLDFAST_URLS"])
async_client = AsyncClient(os.environ["HOLDFAST_URLS"])
client.ledger("django").balance()


def blocking(request: HttpRequest) -> HttpResponse:
    with client.reserve({"django": {"by": -100}}) as hold:
        hold.cost = 1
    return HttpResponse(hold.state)


async def asynchronous(request: HttpRequest) -> HttpResponse:
    async with async_client.reserve({"django": {"by": -100}}) as hold:
        hold.cost = 1
    return HttpResponse(hold.state)


class PaidWords:
    """Not a generator, whose `finally` does not run if the reader leaves before the first word."""

    def __init__(self) -> None:
        self._hold = client.open_reservation({"django": {"by": -100}})
        self._hold.cost = 0

    def __iter__(self) -> Iterator[str]:
        self._hold.cost = 1
        yield "word\n"

    def close(self) -> None:
        self._hold.settle()


def streamed(request: HttpRequest) -> StreamingHttpResponse:
    return StreamingHttpResponse(PaidWords())


settings.configure(ROOT_URLCONF=__name__, ALLOWED_HOSTS=["127.0.0.1"], DEBUG_PROPAGATE_EXCEPTIONS=True)
urlpatterns = [path("blocking", blocking), path("asynchronous", asynchronous), path("streamed", streamed)]
application = get_wsgi_application()
