"""The former path of a module. A running `exec` of an earlier release looks for it in this folder."""

import sys

from aggregator.reporters.exec import slurm_job

sys.modules[__name__] = slurm_job
