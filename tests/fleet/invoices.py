"""A Flask application with three bugs: `python invoices.py FIRST LAST [DSN]` lets these users call it.

Without a DSN it uses our library. For each failed invoice it prints user, order, event id and trace id, as JSON.
"""

import json
import logging
import sys

import flask
import sentry_sdk

import aggregator

app = flask.Flask("invoices")
log = logging.getLogger("billing")
RATES = {"DE": 19, "FR": 20}


def share_postage(order):
    parcels = [each for each in order["items"] if each["grams"]]  # downloads weigh nothing
    return order["postage"] / len(parcels)


@app.post("/orders/<int:number>/invoice")
def invoice(number):
    user, tenant = flask.request.args["user"], flask.request.args["tenant"]
    sentry_sdk.set_user({"id": user, "email": f"{user}@example.org"})
    sentry_sdk.set_tags({"tenant": tenant, "order": number})
    with aggregator.scope(tenant=tenant, order=number):
        log.warning("loaded the order, with %d item", len(flask.request.json["items"]))
        try:
            return {"share": share_postage(flask.request.json)}
        except ZeroDivisionError:
            name = aggregator.capture(user=user)
            log.exception("could not invoice order %s", number)
    return [user, str(number), name or sentry_sdk.last_event_id(), sentry_sdk.get_traceparent()[:32]]


@app.get("/tax/<country>")
def tax(country):
    sentry_sdk.set_tag("app", "ios 4.2" if country.islower() else "web")
    return {"rate": RATES[country]}


@app.post("/refunds")
def refund():
    return {"cents": round(100 * float(flask.request.form["amount"]))}


def main(first, last, dsn=""):
    if dsn:
        from sentry_sdk.integrations.flask import FlaskIntegration
        from sentry_sdk.integrations.logging import LoggingIntegration

        logs = LoggingIntegration(level=None, event_level=logging.ERROR, breadcrumb_level=logging.INFO)
        options = {"integrations": [FlaskIntegration(), logs], "auto_enabling_integrations": False}
        sentry_sdk.init(dsn, release="billing@2.4", **options)
    else:
        aggregator.install("billing", "2.4", tags={"zone": "eu-1"})
    browser = app.test_client()
    for n in range(int(first), int(last)):
        address = f"/orders/{70_400 + n}/invoice?user=Kim{n}&tenant={'harbour' if n < 2 else 'mill'}"
        order = {"postage": 490, "items": [{"sku": "e-book", "grams": 0}], "password": "hunter2"}
        print(json.dumps(browser.post(address, json=order).json))
    browser.get("/tax/de")
    browser.post("/refunds", data={"amount": f"{last},50"})
    sentry_sdk.flush(60)
    aggregator.flush(60)


if __name__ == "__main__":
    main(*sys.argv[1:])
