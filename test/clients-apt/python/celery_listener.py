"""A Celery worker with its defaults. The arguments are its hosts. Its task prints each new text once."""
import os
import sys

from celery import Celery

app = Celery("celery_listener", broker=[f"amqp://guest:guest@{host}//" for host in sys.argv[1:]])
seen = set()


@app.task(name="say")
def say(text):
    if text not in seen:
        seen.add(text)
        os.write(1, f"{text}\n".encode())  # the worker redirects sys.stdout to its log


app.worker_main(["--quiet", "worker", "--concurrency=1"])
