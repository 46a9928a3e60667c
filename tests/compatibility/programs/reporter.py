"""Each program imports this. It calls `aggregator.install()`, or `sentry_sdk.init()` to compare, without options."""

import logging
import os

if os.environ.get("SENTRY_DSN"):
    import sentry_sdk

    sentry_sdk.init()
else:
    import aggregator

    aggregator.install()


def log_customer():
    """Requests and jobs that succeed call this. No error may have the line."""
    logging.getLogger("shop").warning("a customer from Heron Lane")


def log_order():
    """Requests and jobs call this before they fail. Their error must have the line."""
    logging.getLogger("shop").warning("looking for the order")
