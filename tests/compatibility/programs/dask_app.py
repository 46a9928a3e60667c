import reporter
from distributed import Client, wait


def label():
    return {}["caption"]


def average():
    return 1 / 0


if __name__ == "__main__":
    with Client(n_workers=1, host="127.0.0.1", dashboard_address="127.0.0.1:0") as client:
        wait([client.submit(label), client.submit(average)])
