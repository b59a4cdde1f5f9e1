"""RQ with two workers. Each job runs in a new process with a new connection, as is RQ's default."""

from redis import Redis
from rq import Queue, Worker

import producer


def work():
    Worker(["default"], connection=Redis.from_url(producer.URL)).work(logging_level="WARNING")


queue = Queue(connection=Redis.from_url(producer.URL))
producer.run(work, 2, lambda number: queue.enqueue(producer.echo, number))
