"""Work queue: each task goes to one worker. A task is the number of seconds that it takes.

    python3 work-queue.py receive
    python3 work-queue.py send SECONDS...
"""
import os
import sys

import pika

role, *tasks = sys.argv[1:]
connection = pika.BlockingConnection(pika.URLParameters(os.environ.get("AMQP_URL", "amqp://localhost")))
channel = connection.channel()
channel.queue_declare("tasks", durable=True)


def on_task(channel, method, properties, body):
    print(f"working for {body.decode()} s")
    connection.sleep(float(body))  # unlike time.sleep, this keeps sending heartbeats
    print("done")
    channel.basic_ack(method.delivery_tag)


if role == "send":
    channel.confirm_delivery()
    for task in tasks:
        channel.basic_publish("", "tasks", task, pika.BasicProperties(delivery_mode=2))
    connection.close()
else:
    channel.basic_qos(prefetch_count=1)
    channel.basic_consume("tasks", on_task)
    print("waiting")
    channel.start_consuming()
