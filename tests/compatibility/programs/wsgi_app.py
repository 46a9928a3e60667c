"""An application without a framework."""

import reporter


def app(environ, start_response):
    if environ["PATH_INFO"] == "/orders/7":
        reporter.log_order()
        raise LookupError("no such order")
    start_response("200 OK", [])
    reporter.log_customer()
    return [b"fine"]
