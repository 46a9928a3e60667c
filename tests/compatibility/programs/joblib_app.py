import logging

import reporter
from joblib import Parallel, delayed


def score(fold):
    logging.error("fold %d is empty", fold)


Parallel(n_jobs=2)(delayed(score)(fold) for fold in range(4))
