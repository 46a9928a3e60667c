"""A shop whose pages fail in shared functions, and which reports with `sentry-sdk`."""

import socket
from urllib.request import urlopen

import sentry_sdk


def read_price(order: dict[str, int]) -> int:
    return order["price"]


def read_name(customer: dict[str, str]) -> str:
    return customer["name"]


def download() -> None:
    with socket.socket() as reserved:  # It does not listen, so the connection is refused.
        reserved.bind(("127.0.0.1", 0))
        urlopen(f"http://127.0.0.1:{reserved.getsockname()[1]}/").close()


def show_news() -> None:
    download()


def show_rates() -> None:
    download()


def show_stock() -> None:
    download()


def show_account() -> None:
    read_name({})


def show_review() -> None:
    read_name({})


def show_cart() -> None:
    read_price({})


def show_invoice() -> None:
    read_price({})


def show_offer() -> None:
    read_price({})


sentry_sdk.init()
for page in (
    show_news,
    show_rates,
    show_stock,
    show_account,
    show_review,
    show_cart,
    show_invoice,
    show_offer,
):
    try:
        page()
    except KeyError, OSError:
        sentry_sdk.capture_exception()
