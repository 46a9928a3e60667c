"""The demo's web service. Both routes have a bug that only some requests meet."""

import logging
from datetime import date

from fastapi import FastAPI

import aggregator

aggregator.install()
logging.basicConfig(level=logging.INFO)
log = logging.getLogger("api")
app = FastAPI()

CURRENCIES = {"uk": "GBP", "us": "USD", "ch": "CHF", "li": "CHF"}
RATES = {"GBP": 0.85, "USD": 1.08}


def convert_price(cents, currency):
    return round(cents * RATES[currency])


def sum_cart(prices, shop):
    return convert_price(sum(prices), CURRENCIES[shop])


@app.get("/carts/{cart}/total")
def show_total(cart: int, shop: str):
    with aggregator.scope(shop=shop):
        log.info("adding up cart %s", cart)
        return {"total": sum_cart([1_990, 450], shop)}


@app.get("/orders/{order}/delivery")
def plan_delivery(order: int, ordered: date):
    log.info("planning the delivery of order %s", order)
    return {"delivery": ordered.replace(day=ordered.day + 2)}
