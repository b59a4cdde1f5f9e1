"""The producer that the job queues for Python share. See ../src/job_queue.rs."""

import multiprocessing
import os
import signal
import sys
import time
import traceback

URL = f"redis://{os.environ['REDIS_HOST']}:{os.environ['REDIS_PORT']}"
# The producer pauses while this many jobs are unfinished, so that a run ends on time.
BACKLOG = 8

# Workers inherit the semaphore. Asking the server for finished jobs would add to its load.
forking = multiprocessing.get_context("fork")
finished = forking.Semaphore(0)


def echo(number):
    finished.release()
    return number


def produce(enqueue, seconds):
    deadline = time.monotonic() + seconds
    jobs = 0
    while jobs == 0 or time.monotonic() < deadline:
        if jobs >= BACKLOG:
            finished.acquire()
        enqueue(jobs)
        jobs += 1
    for _ in range(min(jobs, BACKLOG)):
        finished.acquire()
    return jobs


def run(work, processes, enqueue):
    """Runs `work` in this many processes, and calls `enqueue` as the input requests."""
    if os.getpgrp() != os.getpid():
        os.setpgrp()
    # The libraries print to the standard output, too.
    results = os.fdopen(os.dup(1), "w")
    os.dup2(2, 1)
    try:
        for _ in range(processes):
            forking.Process(target=work).start()
        for line in sys.stdin:
            print(produce(enqueue, int(line) / 1000), file=results, flush=True)
    except Exception:
        traceback.print_exc()
    finally:
        # This process leads the group of its workers and their children.
        os.killpg(os.getpid(), signal.SIGKILL)
