"""As `rq worker` does, this imports the module of the job only when the job runs."""

import sys

from fakeredis import FakeStrictRedis
from rq import Queue, SimpleWorker, Worker

connection = FakeStrictRedis()
queue = Queue(connection=connection)
for _ in range(2):
    queue.enqueue("rq_jobs.greet", "Heron Lane")
queue.enqueue("rq_jobs.pay", 7)
kind = {"fork": Worker, "simple": SimpleWorker}[sys.argv[1]]
kind([queue], connection=connection).work(burst=True)
