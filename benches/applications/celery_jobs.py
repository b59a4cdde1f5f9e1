"""Celery with a pool of two processes. The server is its broker and stores its results."""

from celery import Celery

import producer

app = Celery(broker=producer.URL, backend=producer.URL)
echo = app.task(producer.echo)


def work():
    app.worker_main(["--quiet", "worker", "--concurrency", "2", "--without-mingle", "--without-gossip"])


producer.run(work, 1, echo.delay)
