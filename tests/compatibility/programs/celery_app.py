import logging.config
import os

import reporter
from celery import Celery, signals

folder = os.environ["FOLDER"]
app = Celery("shop", broker="filesystem://")
app.conf.broker_transport_options = {
    "data_folder_in": folder, "data_folder_out": folder, "control_folder": f"{folder}/control",
}  # fmt: skip


@app.task
def pay(order):
    reporter.log_order()
    raise LookupError("no such order")


@app.task(bind=True, max_retries=1, throws=(KeyError,))
def expected(self):
    reporter.log_customer()
    raise KeyError("this is normal")


class Refused(Exception):
    def __init__(self, order, reason):
        super().__init__(f"order {order}: {reason}")


@app.task
def refund(order):
    try:
        raise Refused(order, "too late")
    except Refused:
        logging.exception("no refund")
        raise


@app.task
def die(order):
    os.kill(os.getpid(), 9)


def set_up_logging(**_):
    logging.config.dictConfig({"version": 1})  # this disables the loggers that exist


if __name__ == "__main__":
    import sys

    expected.delay()
    {"refund": refund, "die": die}.get(sys.argv[-1], pay).delay(7)
    if "quiet" in sys.argv:
        signals.setup_logging.connect(set_up_logging)
    app.worker_main(["worker", "-c1", f"--pool={sys.argv[1]}", "--without-mingle", "--without-gossip"])
