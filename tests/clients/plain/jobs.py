"""Celery queues and runs numbered jobs until the process is stopped; see ../plain_programs."""

import itertools
import os
import threading
import time
import traceback

import redis
from celery import Celery, signals

PORT = os.environ["PORT"]
URL = f"redis://127.0.0.1:{PORT}"
app = Celery(broker=URL, backend=URL)
app.conf.broker_transport_options = {"global_keyprefix": os.environ["PREFIX"]}
app.conf.broker_channel_error_retry = True
server = redis.Redis.from_url(URL)


@app.task
def note(name):
    server.rpush("{jobs}done:celery", name)


def produce():
    for number in itertools.count():
        time.sleep(0.1)
        try:
            note.delay(f"{PORT}:{number}")
        except Exception:
            traceback.print_exc()


@signals.worker_ready.connect
def start(**_):
    threading.Thread(target=produce, daemon=True).start()
