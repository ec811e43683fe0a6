"""Exchanges messages between Qpid Proton (AMQP 1.0) and pika (AMQP 0-9-1). Usage: proton_check.py PORT"""
import sys

import pika
from proton import Message
from proton.utils import BlockingConnection, LinkDetached

port = int(sys.argv[1])
channel = pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", port)).channel()
connection = BlockingConnection(f"amqp://guest:guest@127.0.0.1:{port}", allowed_mechs="PLAIN", max_frame_size=4096)

try:
    connection.create_sender("/queues/missing")
except LinkDetached as error:
    print("refused:", error.condition)

channel.queue_declare("new orders", durable=True)
sender = connection.create_sender("/queues/new%20orders")
replies = connection.create_receiver(None, dynamic=True)
large = bytes(range(256)) * 2000
reply_to = replies.remote_source.address
sender.send(Message(large, inferred=True, durable=True, id="m1", reply_to=reply_to, properties={"count": 3}))
_, request, body = channel.basic_get("new orders", auto_ack=True)
print("pika:", body == large, request.delivery_mode, request.message_id, int(request.headers["count"]))

channel.basic_publish("", request.reply_to, body, pika.BasicProperties(correlation_id="m1", headers={"state": "paid"}))
reply = replies.receive()
replies.accept()
print("proton:", reply.body == large, reply.correlation_id, reply.properties)

sender.send(Message({"items": [1, 2.5, None]}))
receiver = connection.create_receiver("new orders")
for settle in (receiver.release, receiver.accept):
    message = receiver.receive()
    print("first:", message.first_acquirer, message.body)
    settle()
connection.close()
print("left:", channel.queue_delete("new orders").method.message_count)
