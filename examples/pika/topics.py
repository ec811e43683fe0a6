"""Topics: a topic exchange matches routing keys with patterns. * is one word, # any number of words.

    python3 topics.py receive PATTERN...
    python3 topics.py send KEY TEXT
"""
import os
import sys

import pika

role, *words = sys.argv[1:]
connection = pika.BlockingConnection(pika.URLParameters(os.environ.get("AMQP_URL", "amqp://localhost")))
channel = connection.channel()
channel.exchange_declare("sensors", "topic", durable=True)


def on_message(channel, method, properties, body):
    print(f"{method.routing_key}: {body.decode()}")


if role == "send":
    key, text = words
    channel.confirm_delivery()
    channel.basic_publish("sensors", key, text)
    connection.close()
else:
    queue = channel.queue_declare("", exclusive=True).method.queue
    for pattern in words:
        channel.queue_bind(queue, "sensors", pattern)
    channel.basic_consume(queue, on_message, auto_ack=True)
    print("waiting")
    channel.start_consuming()
