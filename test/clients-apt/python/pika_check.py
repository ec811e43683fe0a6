"""Confirms, a returned message and direct reply-to with pika. Usage: pika_check.py PORT"""
import sys

import pika

connection = pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", int(sys.argv[1])))
channel = connection.channel()
channel.confirm_delivery()
channel.queue_declare("checked", durable=True)
for number in range(100):
    channel.basic_publish("", "checked", str(number), pika.BasicProperties(delivery_mode=2), mandatory=True)
try:
    channel.basic_publish("", "missing", "lost", mandatory=True)
except pika.exceptions.UnroutableError as error:
    print("returned:", len(error.messages))
print("confirmed:", channel.queue_purge("checked").method.message_count)


def on_reply(channel, method, properties, body):
    print("reply:", body.decode())
    channel.stop_consuming()


server = connection.channel()
server.basic_consume("checked", lambda _, __, request, ___: server.basic_publish("", request.reply_to, "pong"), True)
channel.basic_consume("amq.rabbitmq.reply-to", on_reply, auto_ack=True)
channel.basic_publish("", "checked", "ping", pika.BasicProperties(reply_to="amq.rabbitmq.reply-to"))
channel.start_consuming()
connection.close()
