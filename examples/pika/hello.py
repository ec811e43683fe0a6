"""Hello world: one queue between a sender and a receiver.

    python3 hello.py receive
    python3 hello.py send TEXT
"""
import os
import sys

import pika

role, *words = sys.argv[1:]
connection = pika.BlockingConnection(pika.URLParameters(os.environ.get("AMQP_URL", "amqp://localhost")))
channel = connection.channel()
channel.queue_declare("hello", durable=True)


def on_message(channel, method, properties, body):
    print(body.decode())
    channel.basic_ack(method.delivery_tag)


if role == "send":
    channel.confirm_delivery()
    channel.basic_publish("", "hello", words[0], pika.BasicProperties(delivery_mode=2))
    connection.close()
else:
    channel.basic_consume("hello", on_message)
    print("waiting")
    channel.start_consuming()
