"""Publishes during an alarm, and closes the connection as programs do. Usage: close_in_alarm.py PORT QUEUE CLIENT"""
import asyncio
import sys

port, queue, client = sys.argv[1:]
url = f"amqp://guest:guest@127.0.0.1:{port}/"


def with_pika():
    import pika

    connection = pika.BlockingConnection(pika.URLParameters(url))
    channels = [connection.channel(), connection.channel()]
    if client == "pika-consumer":
        channels[0].basic_consume(channels[0].queue_declare("", exclusive=True).method.queue, lambda *_: None)
    for channel in channels:
        channel.basic_publish("", queue, b"message")
    connection.close()


def with_kombu():
    import kombu

    with kombu.Connection(url) as connection:
        for _ in range(2):
            with connection.channel() as channel:
                kombu.Producer(channel).publish("message", routing_key=queue)


async def with_aio_pika():
    import aio_pika

    async with await aio_pika.connect(url) as connection:
        async with connection.channel(publisher_confirms=False) as channel:
            for _ in range(2):
                await channel.default_exchange.publish(aio_pika.Message(b"message"), routing_key=queue)


if client == "aio-pika":
    asyncio.run(with_aio_pika())
elif client == "kombu":
    with_kombu()
else:
    with_pika()
print("closed")
