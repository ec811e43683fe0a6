"""Routing: a direct exchange copies a message to the subscribers of its routing key.

    python3 routing.py receive KEY...
    python3 routing.py send KEY TEXT
"""
import os
import sys

import pika

role, *words = sys.argv[1:]
connection = pika.BlockingConnection(pika.URLParameters(os.environ.get("AMQP_URL", "amqp://localhost")))
channel = connection.channel()
channel.exchange_declare("parcels", "direct", durable=True)


def on_message(channel, method, properties, body):
    print(f"{method.routing_key}: {body.decode()}")


if role == "send":
    key, text = words
    channel.confirm_delivery()
    channel.basic_publish("parcels", key, text)
    connection.close()
else:
    queue = channel.queue_declare("", exclusive=True).method.queue
    for key in words:
        channel.queue_bind(queue, "parcels", key)
    channel.basic_consume(queue, on_message, auto_ack=True)
    print("waiting")
    channel.start_consuming()
