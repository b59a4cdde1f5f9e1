"""redis-py and Celery write through Sentinel until the process is stopped; see ../sentinel_programs."""

import os
import time

import celery
import kombu.exceptions
import redis

PORTS = os.environ["SENTINEL_PORTS"].split()

primary = redis.Sentinel([("127.0.0.1", int(port)) for port in PORTS], socket_timeout=2).master_for("group")
app = celery.Celery(broker=";".join(f"sentinel://127.0.0.1:{port}" for port in PORTS))
app.conf.update(broker_transport_options={"master_name": "group"}, task_default_queue="celery-jobs")
# If the connection ends twice while Celery retries a message, it uses a closed channel and raises AttributeError, also with Redis.
# Without its retries every failure is an OperationalError.
app.conf.task_publish_retry = False


@app.task(name="count")
def count():
    primary.incr("celery")


while __name__ == "__main__":
    try:
        primary.incr("redis-py")
        count.delay()
    except (redis.RedisError, kombu.exceptions.OperationalError) as error:
        # Errors during a switch are expected. The libraries have to recover by themselves.
        print(error, flush=True)
    time.sleep(0.05)
