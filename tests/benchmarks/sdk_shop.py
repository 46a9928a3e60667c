"""A Flask shop whose requests fail, with a real Sentry SDK: `python -m tests.benchmarks.sdk_shop DSN COUNT SEED`.

It has 20 bugs. Each event has 30 frames with variables and source lines, and 25 breadcrumbs.
"""

import logging
import sys
from random import Random

import flask
import sentry_sdk
from sentry_sdk.integrations.flask import FlaskIntegration
from sentry_sdk.integrations.logging import LoggingIntegration

STEPS = 24
MESSAGES = (
    "the basket is empty",
    "order {number} has no address",
    "customer '{customer}' may not cancel order {number}",
    "GET /orders/{number}/parcels gave HTTP 502",
    "cannot write to {customer}@example.org",
)
BUGS = [(kind, text) for kind in (LookupError, OSError, RuntimeError, ValueError) for text in MESSAGES]

log = logging.getLogger("shop")
app = flask.Flask("web")


def process(order, step):
    weight = sum(parcel["grams"] for parcel in order["parcels"])
    log.info("step %d of order %d for %s, %d g", step, order["number"], order["customer"], weight)
    if step < STEPS:
        return process(order, step + 1)
    kind, text = BUGS[order["bug"]]
    raise kind(text.format(**order))


@app.post("/orders")
def place_order():
    return process(flask.request.json, 0)


def main(dsn, count, seed):
    integrations = [FlaskIntegration(), LoggingIntegration(level=None, breadcrumb_level=logging.INFO)]
    sentry_sdk.init(dsn, release="shop@1.4", integrations=integrations, auto_enabling_integrations=False)
    log.setLevel(logging.INFO)
    app.logger.disabled = True
    random, browser = Random(seed), app.test_client()
    for number in range(int(count)):
        order = {
            "bug": number % len(BUGS),
            "number": random.randrange(10**7),
            "customer": "".join(random.choices("aeiolmnrt", k=8)),
            "parcels": [
                {"id": random.randbytes(8).hex(), "grams": random.randrange(9_000)} for _ in "abc"
            ],
        }
        assert browser.post("/orders", json=order).status_code == 500
    sentry_sdk.flush(60)


if __name__ == "__main__":
    main(*sys.argv[1:])
