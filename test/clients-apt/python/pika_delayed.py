"""Uses delayed exchanges as MassTransit and Spring AMQP do. The argument is the port."""
import ctypes
import sys
import time

import pika

connection = pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", int(sys.argv[1])))
channel = connection.channel()
channel.confirm_delivery()
channel.queue_declare("orders", durable=True)
deliveries = channel.consume("orders", auto_ack=True)


def round_trip(exchange, key, delay):
    start = time.monotonic()
    channel.basic_publish(exchange, key, b"", pika.BasicProperties(headers={"x-delay": delay}), mandatory=True)
    method, properties, _ = next(deliveries)
    # Some versions of pika read a signed 64-bit header as unsigned.
    received = ctypes.c_int64(properties.headers["x-delay"]).value
    print(f"{method.exchange}: x-delay {received}, early: {time.monotonic() - start < delay / 1000}")
    return received


# MassTransit puts a delayed exchange before the exchange of the destination, and sends a 64-bit delay.
channel.exchange_declare("orders", "fanout", durable=True)
channel.exchange_declare("orders_delay", "x-delayed-message", durable=True, arguments={"x-delayed-type": "fanout"})
channel.exchange_bind("orders", "orders_delay")
channel.queue_bind("orders", "orders")
round_trip("orders_delay", "", pika.compat.long(200))

# Spring makes the received delay positive, so a republished message waits again.
channel.exchange_declare("spring", "x-delayed-message", durable=True, arguments={"x-delayed-type": "topic"})
channel.queue_bind("orders", "spring", "order.*")
round_trip("spring", "order.new", abs(round_trip("spring", "order.new", 300)))
connection.close()
