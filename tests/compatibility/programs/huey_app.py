import rq_jobs
from huey import MemoryHuey

huey = MemoryHuey()
huey.task()(rq_jobs.greet)("ann")
huey.task()(rq_jobs.pay)(7)
huey.create_consumer().run()
