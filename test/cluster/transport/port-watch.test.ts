/** Goal: a port is reported only if it was open when the link began, and is closed while the link is down. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { test } from 'node:test';
import { PortWatch } from '../../../cluster/transport/port-watch.ts';

const CASES = [
  { what: 'an ended process', steps: ['up', 'close', 'reset'], isReported: true },
  { what: 'a process that ends during the first check', steps: ['up', 'closeLater', 'reset'], isReported: true },
  { what: 'a living process', steps: ['up', 'reset'], isReported: false },
  { what: 'a node that was never reachable', steps: ['close', 'up', 'reset'], isReported: false },
  { what: 'a silent process', steps: ['up', 'silence'], isReported: false },
  { what: 'a silent process that ends later', steps: ['up', 'closeLater', 'silence'], isReported: true },
  { what: 'a node that is no longer watched', steps: ['up', 'close', 'stop', 'silence'], isReported: false },
  { what: 'a node that has linked again', steps: ['up', 'close', 'relink'], isReported: false },
] as const;

for (const { what, steps, isReported } of CASES) {
  test(`the port of ${what} is ${isReported ? '' : 'not '}reported as closed`, async (t) => {
    const server = createServer((socket) => socket.destroy()).listen(0, '127.0.0.1');
    t.after(() => void server.close());
    const keepAlive = setInterval(() => {}, 1000); // the timers of the later checks do not keep the process running
    t.after(() => clearInterval(keepAlive));
    await once(server, 'listening');
    const { port } = server.address() as AddressInfo;
    const reported: string[] = [];
    const watch = new PortWatch(
      {
        addressOf: () => ({ host: '127.0.0.1', port }),
        onPortClosed: (nodeId) => reported.push(nodeId),
      },
      1,
    );
    const actions = {
      up: () => Promise.all([server.listening && once(server, 'connection'), watch.onLinkUp({ nodeId: 'b' })]),
      close: () => server.close(),
      closeLater: () => server.once('connection', () => server.close()),
      reset: () => watch.onLinkDown('b', 1, true),
      silence: () => watch.onLinkDown('b', 1, false),
      stop: () => watch.stop(),
      relink: () => Promise.all([watch.onLinkDown('b', 1, true), watch.onLinkUp({ nodeId: 'b' })]),
    };
    for (const step of steps) await actions[step]();
    assert.deepEqual(reported, isReported ? ['b'] : []);
  });
}
