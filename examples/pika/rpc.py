"""Remote procedure call: the server answers each request with its text in capital letters.

    python3 rpc.py serve
    python3 rpc.py call TEXT
"""
import os
import sys
import uuid

import pika

role, *words = sys.argv[1:]
connection = pika.BlockingConnection(pika.URLParameters(os.environ.get("AMQP_URL", "amqp://localhost")))
channel = connection.channel()
channel.queue_declare("capitals", durable=True)


def on_request(channel, method, properties, body):
    reply = pika.BasicProperties(correlation_id=properties.correlation_id)
    channel.basic_publish("", properties.reply_to, body.decode().upper(), reply)
    channel.basic_ack(method.delivery_tag)


if role == "call":
    queue = channel.queue_declare("", exclusive=True).method.queue
    request = pika.BasicProperties(reply_to=queue, correlation_id=str(uuid.uuid4()))
    channel.basic_publish("", "capitals", words[0], request)
    for method, properties, body in channel.consume(queue, auto_ack=True):
        if properties.correlation_id == request.correlation_id:
            print(body.decode())
            break
    connection.close()
else:
    channel.basic_qos(prefetch_count=1)
    channel.basic_consume("capitals", on_request)
    print("waiting")
    channel.start_consuming()
