"""Celery with its default settings, for celery-fairness.test.ts.

Arguments: the port, and either `send QUEUE COUNT` or `work QUEUES GATE`. A job ends when the file GATE exists.
"""
import os
import sys
import time

from celery import Celery

port, command, queues, argument = sys.argv[1:]
app = Celery(broker=f"amqp://guest:guest@127.0.0.1:{port}//")


@app.task(name="job")
def job(queue):
    os.write(1, f"{queue}\n".encode())
    while not os.path.exists(argument):
        time.sleep(0.01)


if command == "work":
    # One process gives a prefetch of 4 on every machine.
    app.worker_main(["-q", "worker", "-c", "1", "-Q", queues, "-n", f"worker-{os.getpid()}"])
else:
    for _ in range(int(argument)):
        job.apply_async([queues], queue=queues)
