import reporter
from django.conf import settings

settings.configure(
    SECRET_KEY="x", ROOT_URLCONF=__name__, ALLOWED_HOSTS=["*"], DEBUG=False,
    MIDDLEWARE=["django.middleware.common.CommonMiddleware"],
)  # fmt: skip

import django
from django.core.asgi import get_asgi_application
from django.core.exceptions import PermissionDenied
from django.core.wsgi import get_wsgi_application
from django.http import Http404, HttpResponse
from django.urls import path

django.setup()


def home(request):
    reporter.log_customer()
    return HttpResponse("fine")


def order(request, number):
    reporter.log_order()
    raise LookupError("no such order")


def missing(request):
    raise Http404("not here")


def forbidden(request):
    raise PermissionDenied


urlpatterns = [
    path("", home),
    path("orders/<int:number>", order),
    path("missing", missing),
    path("forbidden", forbidden),
]
application = get_wsgi_application()
asgi = get_asgi_application()

if __name__ == "__main__":
    import os

    from django.core.management import call_command

    call_command("runserver", os.environ["PORT"], use_reloader=False)
