/**
 * Finds free ports for processes that can't choose one themselves, and waits until a process answers as an
 * AMQP broker.
 */
import { createSocket } from 'node:dgram';
import { createServer } from 'node:net';
import { setTimeout as delay } from 'node:timers/promises';
import { start } from '../raw-client/connect.ts';
import { type BrokerAddress, RawConnection } from '../raw-client/connection.ts';

const RETRY_MS = 50;
/** Test processes that run at the same time start at different ports. deploy/cluster.mjs uses a lower range. */
let nextPort = 26_000 + (process.pid % 250) * 20;

/**
 * Returns a different free port on each call. The port is below 32768, a range that the system uses neither for
 * listeners on port 0 nor for outgoing connections. It therefore stays free while the process starts or restarts.
 */
export async function freePort(): Promise<number> {
  for (;;) {
    const port = nextPort++;
    if ((await reserve(port)) && (await isFree(port))) return port;
  }
}

/** Keeps other test processes from choosing a TCP port, by holding the UDP port of that number until this one ends. */
function reserve(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = createSocket('udp4').unref();
    socket.once('error', () => socket.close(() => resolve(false)));
    socket.bind(port, '127.0.0.1', () => resolve(true));
  });
}

export function isFree(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer().once('error', () => resolve(false));
    server.listen(port, '127.0.0.1', () => server.close(() => resolve(true)));
  });
}

/** Resolves when the broker answers a protocol header with connection.start. */
export async function waitUntilServing(address: BrokerAddress, withinMs: number): Promise<void> {
  const giveUpAt = performance.now() + withinMs;
  for (;;) {
    const error = await tryToStart(address);
    if (error === null) return;
    if (performance.now() > giveUpAt) {
      throw new Error(`no broker on ${address.host}:${address.port} after ${withinMs} ms`, { cause: error });
    }
    await delay(RETRY_MS);
  }
}

async function tryToStart(address: BrokerAddress): Promise<unknown> {
  try {
    const connection = await RawConnection.dial(address);
    try {
      await start(connection);
      return null;
    } finally {
      connection.destroy();
    }
  } catch (error) {
    return error; // not listening yet, or not serving yet
  }
}
