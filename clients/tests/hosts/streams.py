"""The Flask and Django recipes of the guide to streams, each as a WSGI and as an ASGI application."""

# Django is published without types, and the test writes the recipes' modules.
# mypy: disable-error-code="import-untyped, import-not-found, no-untyped-call"

import django_stream
import flask_stream
from asgiref.wsgi import WsgiToAsgi
from django.conf import settings
from django.core.asgi import get_asgi_application
from django.core.wsgi import get_wsgi_application
from django.http import HttpRequest, HttpResponse, StreamingHttpResponse
from django.urls import path
from holdfast import Refused


def blocking_chat(request: HttpRequest, org: str) -> HttpResponse:
    stream = flask_stream.paid_words(org, request.GET["call"], request.GET["prompt"])
    try:
        next(stream)
    except Refused:
        return HttpResponse(status=402)
    return StreamingHttpResponse(stream)


settings.configure(ROOT_URLCONF=__name__, ALLOWED_HOSTS=["127.0.0.1"], DEBUG_PROPAGATE_EXCEPTIONS=True)
urlpatterns: list[object] = []
flask_wsgi = flask_stream.app
# This adapter never closes a response.
flask_asgi = WsgiToAsgi(flask_stream.app)


def django_wsgi() -> object:
    urlpatterns.append(path("chat/<org>", blocking_chat))
    return get_wsgi_application()


def django_asgi() -> object:
    urlpatterns.append(path("chat/<org>", django_stream.chat))
    return get_asgi_application()
