// A TCP forwarder that delays both directions, like a long network path with unlimited bandwidth. It runs in its own
// thread, so that the work of the benchmark adds no delay.
import { once } from 'node:events';
import { connect, createServer } from 'node:net';
import { isMainThread, parentPort, Worker, workerData } from 'node:worker_threads';

export class DelayingRelay {
  #worker;
  #delayMs = new Float64Array(new SharedArrayBuffer(8));

  /** @param from `{ host, port }` to listen on. @param to the same for the target */
  async start(from, to) {
    const relay = { from, to, delayMs: this.#delayMs };
    this.#worker = new Worker(new URL(import.meta.url), { workerData: { relay } });
    await once(this.#worker, 'message');
    return this;
  }

  set roundTripMs(ms) {
    this.#delayMs[0] = ms / 2;
  }

  async stop() {
    await this.#worker.terminate();
  }
}

function forward(from, to, delayMs) {
  const waiting = [];
  const release = () => {
    while (waiting.length > 0 && waiting[0].dueMs <= performance.now()) to.write(waiting.shift().bytes);
    if (waiting.length > 0) setTimeout(release, waiting[0].dueMs - performance.now());
  };
  from.on('data', (bytes) => {
    if (waiting.push({ bytes, dueMs: performance.now() + delayMs[0] }) === 1) release();
  });
  from.on('error', () => {}); // 'close' follows
  from.on('close', () => to.destroy());
}

if (!isMainThread && workerData?.relay !== undefined) {
  const { from, to, delayMs } = workerData.relay;
  const server = createServer({ noDelay: true }, (near) => {
    const far = connect({ ...to, noDelay: true });
    forward(near, far, delayMs);
    forward(far, near, delayMs);
  });
  server.listen(from, () => parentPort.postMessage('listening'));
}
