"""Django's views with both clients. gunicorn forks after the blocking one has connected."""

# The framework is published without types.
# mypy: disable-error-code="import-untyped"

import os

from django.conf import settings
from django.core.wsgi import get_wsgi_application
from django.http import HttpRequest, HttpResponse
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


settings.configure(ROOT_URLCONF=__name__, ALLOWED_HOSTS=["127.0.0.1"], DEBUG_PROPAGATE_EXCEPTIONS=True)
urlpatterns = [path("blocking", blocking), path("asynchronous", asynchronous)]
application = get_wsgi_application()
