import reporter
from flask import Flask, abort

app = Flask(__name__)


@app.get("/")
def home():
    reporter.log_customer()
    return "fine"


@app.get("/orders/<int:number>")
def order(number):
    reporter.log_order()
    raise LookupError("no such order")


@app.get("/forbidden")
def forbidden():
    abort(403)


if __name__ == "__main__":
    import os

    app.run(port=int(os.environ["PORT"]), debug="DEBUG" in os.environ, use_reloader=False)
