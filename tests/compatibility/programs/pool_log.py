import logging
from multiprocessing import Pool

import reporter


def convert(picture):
    logging.error("picture %d has no width", picture)


if __name__ == "__main__":
    with Pool(3) as pool:
        pool.map(convert, range(6), 1)
