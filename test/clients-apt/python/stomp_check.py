"""Uses stomp.py with one protocol version, and prints what it receives. Arguments: port, version (10, 11 or 12)."""
import queue
import sys

import stomp

port, version = sys.argv[1:]
destination = f'/queue/stomp-py-{version}'
frames = queue.Queue()


class Listener(stomp.ConnectionListener):
    def on_message(self, frame):
        frames.put(frame)

    on_error = on_message


def take():
    return frames.get(timeout=60)


def ids_of(frame):
    """Returns the arguments of ack() and nack(), which differ between the versions."""
    names = {'10': ['message-id'], '11': ['message-id', 'subscription'], '12': ['ack']}[version]
    return [frame.headers[name] for name in names]


connection = getattr(stomp, f'Connection{version}')([('127.0.0.1', int(port))], auto_decode=False)
connection.set_listener('', Listener())
connection.connect('guest', 'guest', wait=True)
connection.subscribe(destination, id='1', ack='client', headers={'prefetch-count': 1})

for end in (connection.abort, connection.commit):
    transaction = connection.begin()
    connection.send(destination, end.__name__, transaction=transaction, persistent='true', colour='red')
    end(transaction)
frame = take()
print(frame.body, frame.headers['colour'], frame.headers['persistent'])
if version != '10':
    connection.nack(*ids_of(frame))
    frame = take()
    print(frame.body, 'redelivered', frame.headers['redelivered'])
connection.ack(*ids_of(frame))

connection.send(destination, b'\x00\xff')
print(take().body)

connection.subscribe('/amq/queue/missing', id='2')
print(take().headers['message'])
