"""Celery with its default settings, for celery-fairness.test.ts.

Arguments: the port, and either `send QUEUE COUNT` or `work QUEUES GATE`. A job ends when the file GATE exists.
"""
import os
import sys
import threading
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
    # In a process with one thread, Celery's handler of SIGTERM raises an exception wherever the worker is. In the middle
    # of a job's result, that can leave a lock held, and the worker never ends. With two threads, it stops between events.
    threading.Thread(target=threading.Event().wait, daemon=True).start()
    # One process gives a prefetch of 4 on every machine.
    app.worker_main(["-q", "worker", "-c", "1", "-Q", queues, "-n", f"worker-{os.getpid()}"])
else:
    for _ in range(int(argument)):
        job.apply_async([queues], queue=queues)
