"""Sends itself one message with each QoS. Arguments: port, transport (tcp or websockets), protocol level."""
import queue
import sys

import paho.mqtt.client as mqtt

port, transport, level = sys.argv[1:]
events = queue.Queue()
client = mqtt.Client(f'paho-{transport}-{level}', protocol=int(level), transport=transport)
client.ws_set_options(path='/ws')
client.on_connect = lambda *_: client.subscribe('paho/+', 2)
client.on_subscribe = lambda *_: events.put('subscribed')
client.on_message = lambda _client, _data, m: events.put(f'{m.topic} {m.qos} {m.payload.decode()}')
client.connect('127.0.0.1', int(port))
client.loop_start()
print(events.get(timeout=30))
for qos in range(3):
    client.publish('paho/echo', 'hello', qos)
    print(events.get(timeout=30))
client.disconnect()
client.loop_stop()
