"""Celery tasks for held-messages.test.ts. Arguments: port, queue, and `work` or a list of jobs to send."""
import os
import signal
import sys

from celery import Celery, signals

port, queue, *jobs = sys.argv[1:]
app = Celery(broker=f"amqp://guest:guest@127.0.0.1:{port}//")
app.conf.update(task_default_queue=queue, task_acks_late=True, worker_prefetch_multiplier=20)


def say(text):
    os.write(1, f"{text}\n".encode())


@signals.task_received.connect
def on_received(request, **_):
    if request.eta:
        say("held")


@app.task(name="job")
def job(name):
    say(name)
    if name == "poison":
        os.kill(os.getpid(), signal.SIGKILL)


if jobs == ["work"]:
    app.worker_main(["-q", "worker", "-P", "solo", "-c", "1", "--without-mingle", "--without-gossip"])
else:
    for each in jobs:
        job.apply_async([each], countdown=86400 if each == "tomorrow" else None, headers={"customer": each})
