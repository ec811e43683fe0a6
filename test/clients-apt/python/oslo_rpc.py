"""An RPC server or client of oslo.messaging with default settings. Both run until they get SIGTERM.

    oslo_rpc.py server URL NAME    prints "ready", and then "KIND ID" for each request
    oslo_rpc.py client URL NAME    sends calls, casts and fanouts, and prints "KIND ID" or "failed KIND ID ERROR" for each
"""
import os
import signal
import sys
import threading

import oslo_messaging
from oslo_config import cfg

role, url, name = sys.argv[1:]
transport = oslo_messaging.get_rpc_transport(cfg.CONF, url)
stopping = threading.Event()
signal.signal(signal.SIGTERM, lambda *_: stopping.set())


def say(text):
    os.write(1, f'{text}\n'.encode())


class Endpoint:
    def note(self, context, text):
        say(text)
        return text


def send(kind, client):
    number = 0
    while not stopping.wait(0.05):
        number += 1
        text = f'{kind} {name}-{number}'
        try:
            if kind == 'call':
                assert client.call({}, 'note', text=text) == text
            else:
                client.prepare(fanout=kind == 'fanout').cast({}, 'note', text=text)
            say(text)
        except Exception as error:
            say(f'failed {text} {error!r}')


if role == 'server':
    target = oslo_messaging.Target(topic='work', server=name)
    server = oslo_messaging.get_rpc_server(transport, target, [Endpoint()], executor='threading')
    server.start()
    say('ready')
    stopping.wait()
else:
    client = oslo_messaging.RPCClient(transport, oslo_messaging.Target(topic='work'))
    threads = [threading.Thread(target=send, args=(kind, client)) for kind in ('call', 'cast', 'fanout')]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
os._exit(0)
