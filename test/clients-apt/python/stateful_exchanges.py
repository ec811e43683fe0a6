"""Uses the exchanges with state through pika, and prints what a late binding gets. Usage: stateful_exchanges.py PORT"""
import sys

import pika

with pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", int(sys.argv[1]))) as connection:
    for kind in ["x-message-deduplication", "x-recent-history", "x-lvc"]:
        channel = connection.channel()
        channel.confirm_delivery()
        channel.exchange_declare(kind, kind, arguments={"x-cache-size": 10})
        queue = channel.queue_declare("", exclusive=True).method.queue
        for index, text in enumerate("abacz"):
            if index == 2:
                channel.queue_bind(queue, kind, "key")
            channel.basic_publish(kind, "key", text, pika.BasicProperties(headers={"x-deduplication-header": text}))
        received = ""
        for _, _, body in channel.consume(queue, auto_ack=True):
            received += body.decode()
            if body == b"z":
                break
        print(kind, received)
