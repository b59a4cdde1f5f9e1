"""RQ with as many workers as the argument says. Each job runs in a new process with a new connection, as is RQ's default."""

import sys

from redis import Redis
from rq import Queue, Worker

import producer


def work():
    Worker(["default"], connection=Redis.from_url(producer.URL)).work(logging_level="WARNING")


queue = Queue(connection=Redis.from_url(producer.URL))
producer.run(work, int(sys.argv[1]), lambda number: queue.enqueue(producer.echo, number))
