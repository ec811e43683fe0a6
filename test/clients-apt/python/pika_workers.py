"""Ten workers that fail at random. The arguments are the ready file of a cluster and a queue.

Prints one line of JSON for each attempt. A body that ends with "!" always fails. Times are Unix milliseconds.
"""
import json
import random
import sys
import threading
import time

import pika

ready_file, queue = sys.argv[1:]
lock = threading.Lock()


def now():
    return time.time() * 1000


def work(seed):
    chance = random.Random(seed)

    def on_message(channel, method, properties, body):
        began = now()
        count = int(properties.headers.get("x-delivery-count", 0))
        channel.basic_qos(prefetch_count=5)  # a round trip: the delivery is not the last word of a killed node
        fails = body.endswith(b"!") or (count < 2 and chance.random() < 0.2)
        with lock:
            attempt = dict(body=body.decode(), count=count, fails=fails, began=began, ended=now(), worker=seed)
            print(json.dumps(attempt), flush=True)
        if not fails:
            channel.basic_ack(method.delivery_tag)
        elif chance.random() < 0.5:
            channel.basic_reject(method.delivery_tag)
        else:
            channel.basic_nack(method.delivery_tag)

    for turn in range(seed, sys.maxsize):
        try:
            with open(ready_file) as file:
                port = json.load(file)["nodes"][turn % 3]["ports"]["amqp"]
            channel = pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", port)).channel()
            channel.basic_qos(prefetch_count=5)
            channel.basic_consume(queue, on_message)
            channel.start_consuming()
        except (pika.exceptions.AMQPError, OSError):
            continue


for number in range(10):
    threading.Thread(target=work, args=(number,)).start()
