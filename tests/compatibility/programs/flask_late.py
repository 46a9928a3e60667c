"""The same application, but it is imported before the library is installed."""

from flask import Flask

import reporter

app = Flask(__name__)


@app.get("/")
def home():
    reporter.log_customer()
    return "fine"


@app.get("/orders/<int:number>")
def order(number):
    reporter.log_order()
    raise LookupError("no such order")
