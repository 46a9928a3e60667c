"""Two views catch everything, and raise another exception without `from`. Two bugs hide behind each of them."""

import logging

import reporter

log = logging.getLogger("shop")


def read_price(order):
    return order["price"]


def read_street(order):
    return order["street"]


def read_order(number):
    return (read_price if number % 2 else read_street)({})


class OrderError(Exception):
    pass


def silent(request=None, number=0):
    try:
        return read_order(number)
    except Exception:
        raise OrderError("cannot show the order")  # noqa: B904


def logged(request=None, number=0):
    try:
        return read_order(number)
    except Exception:
        log.exception("cannot show order %s", number)
        raise OrderError("cannot show the order")  # noqa: B904


def make_fastapi():
    from fastapi import FastAPI, HTTPException

    app = FastAPI()

    @app.get("/silent/{number}")
    async def silent(number: int):
        try:
            return read_order(number)
        except Exception:
            raise HTTPException(500, "Internal server error")  # noqa: B904

    @app.get("/logged/{number}")
    def logged(number: int):
        try:
            return read_order(number)
        except Exception as error:
            log.error(f"cannot show order {number}: {error}")
            raise HTTPException(500, f"Cannot show the order: {error}")  # noqa: B904

    return app


def make_flask():
    from flask import Flask

    app = Flask(__name__)
    app.get("/silent/<int:number>")(silent)
    app.get("/logged/<int:number>")(logged)
    return app


def make_django():
    from django.conf import settings
    from django.core.wsgi import get_wsgi_application
    from django.urls import path

    settings.configure(SECRET_KEY="x", ROOT_URLCONF=__name__, ALLOWED_HOSTS=["*"], DEBUG=False)
    urlpatterns.extend([path("silent/<int:number>", silent), path("logged/<int:number>", logged)])
    return get_wsgi_application()


urlpatterns = []
