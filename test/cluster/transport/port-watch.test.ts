/**
 * Goal: a port is reported only if it was open when the link began, and is closed while the link is down. It stays closed
 * only if it accepts no connection for some time after that.
 */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { test } from 'node:test';
import { PortWatch } from '../../../cluster/transport/port-watch.ts';

const ENDED = ['closed', 'stays closed'];

/** `proxy`: the port closes each connection that it has accepted. `reopen`: it opens when it was found closed. */
const CASES = [
  { what: 'an ended process', steps: ['up', 'close', 'reset'], reports: ENDED },
  { what: 'a process that ends during the first check', steps: ['up', 'closeLater', 'reset'], reports: ENDED },
  { what: 'an ended process behind a proxy', steps: ['up', 'proxy', 'reset'], reports: ENDED },
  { what: 'a living process', steps: ['up', 'reset'], reports: [] },
  { what: 'a firewall that refuses for a moment', steps: ['up', 'close', 'reopen', 'reset'], reports: ['closed'] },
  { what: 'a node that was never reachable', steps: ['close', 'up', 'reset'], reports: [] },
  { what: 'a silent process', steps: ['up', 'silence'], reports: [] },
  { what: 'a silent process that a proxy cannot reach', steps: ['up', 'proxy', 'silence'], reports: [] },
  { what: 'a silent process that ends later', steps: ['up', 'closeLater', 'silence'], reports: ENDED },
  { what: 'a node that is no longer watched', steps: ['up', 'close', 'stop', 'silence'], reports: [] },
  { what: 'a node that has linked again', steps: ['up', 'close', 'relink'], reports: [] },
] as const;

for (const { what, steps, reports } of CASES) {
  test(`the port of ${what} is reported as: ${reports.join(', ') || 'nothing'}`, async (t) => {
    const server = createServer((socket) => socket.on('error', () => {})).listen(0, '127.0.0.1');
    t.after(() => void server.close());
    const keepAlive = setInterval(() => {}, 1000); // the timers of the later checks do not keep the process running
    t.after(() => clearInterval(keepAlive));
    await once(server, 'listening');
    const { port } = server.address() as AddressInfo;
    const reported: string[] = [];
    let onClosed = (): void => {};
    const watch = new PortWatch(
      {
        addressOf: () => ({ host: '127.0.0.1', port }),
        onPortClosed: () => {
          reported.push('closed');
          onClosed();
        },
        onPortStaysClosed: () => reported.push('stays closed'),
      },
      { closedMs: 20, againMs: 5, laterMs: 1, holdMs: reports === ENDED ? 5000 : 1 },
    );
    const actions = {
      up: () => Promise.all([server.listening && once(server, 'connection'), watch.onLinkUp({ nodeId: 'b' })]),
      close: () => server.close(),
      closeLater: () =>
        server.once('connection', (socket) => {
          server.close();
          socket.resetAndDestroy();
        }),
      proxy: () => server.on('connection', (socket) => socket.destroy()),
      reopen: () => {
        onClosed = () => server.listen(port, '127.0.0.1');
      },
      reset: () => watch.onLinkDown('b', 1, true),
      silence: () => watch.onLinkDown('b', 1, false),
      stop: () => watch.stop(),
      relink: () => Promise.all([watch.onLinkDown('b', 1, true), watch.onLinkUp({ nodeId: 'b' })]),
    };
    for (const step of steps) await actions[step]();
    assert.deepEqual(reported, reports);
  });
}
