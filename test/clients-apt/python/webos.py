"""The programs of mqtt-installation.test.ts. Arguments: the name of a function, a port, and its other arguments."""
import sys

import paho.mqtt.client as mqtt
import pika


def open_channel(port):
    return pika.BlockingConnection(pika.ConnectionParameters('127.0.0.1', port)).channel()


def server(port):
    """Prints all reports of the devices. Errors also wait in a queue for an operator."""
    channel = open_channel(port)
    channel.exchange_declare('webos.topic', 'topic')
    channel.exchange_declare('webos.fanout', 'fanout')
    for queue, key in [('reports', 'webos.#'), ('errors', 'webos.*.error')]:
        channel.queue_declare(queue)
        channel.queue_bind(queue, 'webos.topic', key)
    print('ready', flush=True)
    for method, _, body in channel.consume('reports', auto_ack=True):
        print(method.routing_key, body.decode(), flush=True)


def device(port, name):
    """Sends one report of each level, and prints the messages that it receives."""
    def report(*_):
        for level in ['info', 'warning', 'error']:
            client.publish(f'webos/{name}/{level}', f'{level} of {name}')

    client = mqtt.Client(name)
    client.on_connect = lambda *_: client.subscribe(f'commands/{name}')
    client.on_subscribe = report
    client.on_message = lambda _client, _data, m: print(m.topic, m.payload.decode(), flush=True)
    client.connect('127.0.0.1', port)
    client.loop_forever()


def alert(port, text, *names):
    channel = open_channel(port)
    channel.confirm_delivery()
    for name in names:
        channel.queue_bind(f'mqtt-subscription-{name}qos0', 'webos.fanout')
    channel.basic_publish('webos.fanout', 'webos.alert', text)
    channel.connection.close()


{'server': server, 'device': device, 'alert': alert}[sys.argv[1]](int(sys.argv[2]), *sys.argv[3:])
