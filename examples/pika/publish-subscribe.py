"""Publish/subscribe: a fanout exchange copies each message to every subscriber.

    python3 publish-subscribe.py receive
    python3 publish-subscribe.py send TEXT
"""
import os
import sys

import pika

role, *words = sys.argv[1:]
connection = pika.BlockingConnection(pika.URLParameters(os.environ.get("AMQP_URL", "amqp://localhost")))
channel = connection.channel()
channel.exchange_declare("news", "fanout", durable=True)


def on_message(channel, method, properties, body):
    print(body.decode())


if role == "send":
    channel.confirm_delivery()
    channel.basic_publish("news", "", words[0])
    connection.close()
else:
    queue = channel.queue_declare("", exclusive=True).method.queue
    channel.queue_bind(queue, "news", "")
    channel.basic_consume(queue, on_message, auto_ack=True)
    print("waiting")
    channel.start_consuming()
