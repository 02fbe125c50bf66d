"""The shop's own worker, which adds a schedule."""

from leasehold import Schedule, Worker

worker = Worker(slots=1)
worker.schedules("shop", [Schedule("report", "shop.tasks.report", cron="0 6 * * *", retries=3)])
