"""A Celery application whose tasks are numbered and retry once. WARREN_TEST_URLS lists the brokers, with semicolons.

The worker prints each attempt. Run as a program, it is the client: it sends the numbers from its argument on, and prints
each confirm and each result.
"""
import os
import sys

from celery import Celery
from celery.exceptions import TimeoutError as NoResult

BATCH = 5


def create_app():
    created = Celery("celery_shop", broker=os.environ["WARREN_TEST_URLS"], backend="rpc://")
    created.conf.update(
        broker_transport_options={"confirm_publish": True},
        task_acks_late=True,
        task_publish_retry_policy={"max_retries": 100},
        worker_redirect_stdouts=False,
    )
    return created


app = create_app()


@app.task(bind=True, name="invoice")
def invoice(self, number):
    if self.request.retries == 0:
        print("began", number, flush=True)
        raise self.retry(countdown=0.1)
    print("ran", number, flush=True)
    return number


def send_from(number):
    client = app
    while True:
        try:
            results = []
            for _ in range(BATCH):
                results.append(client.send_task("invoice", (number,)))
                print("confirmed", number, flush=True)
                number += 1
            for result in results:
                print("result", result.get(timeout=3), flush=True)
        except NoResult:
            pass  # the queue of the results is transient
        except Exception as error:
            # The rpc:// backend does not reconnect.
            print("fault", repr(error), flush=True)
            client = create_app()


if __name__ == "__main__":
    send_from(int(sys.argv[1]))
