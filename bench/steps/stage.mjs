// A cluster of three nodes whose queues are mirrored on all of them, and the tools with which operations use it.
// `measure` runs one operation beside a bystander. Out: the longest step of any node, the bystander's longest wait, the
// duration, the highest memory of a node, and the bytes that all have written.
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from 'amqplib';
import { Client } from '../support/client.mjs';
import { clusterKinds } from '../support/clusters.mjs';
import * as frames from '../support/frames.mjs';
import { readMemory, writtenBytesOf } from '../support/memory.mjs';

const probe = new URL('probe.mjs', import.meta.url).href;
const pingMs = 20;
const pollMs = 100;
/** Work that follows the answer to an operation still belongs to it. */
const afterMs = 1000;
const operationMsMax = 300_000;
const framesPerWrite = 5000;

export class Stage {
  /** The nodes by role: that which leads the queue under test, that of its clients and of the bystander, and the third. */
  roles = { leader: 0, clients: 1, mirror: 2 };
  #closers = [];

  constructor(workshop, broker) {
    this.broker = broker;
    this.cluster = new clusterKinds[broker](workshop, 3);
    this.folder = workshop.makeFolder('steps');
    this.cluster.settings = ['vm_memory_high_watermark.absolute=1600MiB']; // that of a container with 4 GiB
    this.cluster.variables = {
      STEPS: this.folder,
      NODE_OPTIONS: `${process.env.NODE_OPTIONS ?? ''} --import=${probe}`,
    };
  }

  async start() {
    await this.cluster.start();
    await this.setPolicy({});
  }

  async discard() {
    this.closeClients();
    await this.cluster.discard();
  }

  closeClients() {
    for (const close of this.#closers.splice(0)) close();
  }

  /** @param keys those that the queues under test get beside `ha-mode` */
  async setPolicy(keys) {
    const mirrored = { 'ha-mode': 'all', 'ha-sync-mode': 'automatic' };
    await this.cluster.setPolicy('bystanders', '^bystander', JSON.stringify(mirrored));
    await this.cluster.setPolicy('tested', '^tested', JSON.stringify({ ...mirrored, ...keys }));
  }

  control(...words) {
    return this.cluster.control(this.roles.clients, ...words);
  }

  portOf(protocol, role = 'clients') {
    return this.cluster.nodes[this.roles[role]].ports[protocol];
  }

  /** Returns a confirm channel of amqplib. */
  async channel(role = 'clients') {
    const model = await connect(`amqp://127.0.0.1:${this.cluster.ports[this.roles[role]]}`);
    model.on('error', () => {}); // its requests are rejected
    this.#closers.push(() => model.close().catch(() => {}));
    return (await model.createConfirmChannel()).on('error', () => {});
  }

  /** Returns a client for millions of frames. */
  async client(role = 'clients') {
    const client = await Client.open({ port: this.cluster.ports[this.roles[role]] });
    this.#closers.push(() => client.close());
    return client;
  }

  /** Publishes `count` messages, and waits for their confirms. @param contentOf returns the options of `frames.publish` */
  async publish(count, contentOf, role = 'clients') {
    const client = await this.client(role);
    await client.ask(frames.selectConfirms(1), frames.id.selectOk);
    let confirmed = 0;
    client.onMethod = (id, payload) => {
      if (id === frames.id.ack) confirmed = Math.max(confirmed, Number(payload.readBigUInt64BE(4)));
    };
    for (let sent = 0; sent < count;) {
      const length = Math.min(framesPerWrite, count - sent);
      client.write(Buffer.concat(Array.from({ length }, () => frames.publish(1, contentOf(sent++)))));
      await Promise.race([
        this.until(() => confirmed >= (sent < count ? sent - framesPerWrite : count), 2),
        client.failed,
      ]);
    }
    client.close();
  }

  async until(isDone, everyMs = pollMs) {
    for (const endMs = performance.now() + operationMsMax; !(await isDone()); await sleep(everyMs)) {
      if (performance.now() > endMs) throw new Error(`still false after ${operationMsMax} ms: ${isDone}`);
    }
  }

  /** Ends the node with this role. */
  async end(role, signal) {
    const pid = this.cluster.pids[this.roles[role]];
    process.kill(pid, signal);
    await this.until(() => !isRunning(pid), pingMs);
  }

  /** Suspends the node with this role for some time. */
  async pause(role, ms) {
    const pid = this.cluster.pids[this.roles[role]];
    process.kill(pid, 'SIGSTOP');
    await sleep(ms);
    process.kill(pid, 'SIGCONT');
  }

  /** Starts the nodes that have ended, and waits until all replicas are complete. */
  async heal() {
    await this.cluster.startAgain();
    await this.untilInSync();
  }

  async untilInSync() {
    const isInSync = async ({ ports }) => {
      const text = await (await fetch(`http://127.0.0.1:${ports.prometheus}/metrics`)).text();
      return !/^warren_queue_under_replicated\S* [1-9]/m.test(text);
    };
    await sleep(afterMs);
    await this.until(async () => (await Promise.all(this.cluster.nodes.map(isInSync))).every(Boolean), 5 * pollMs);
  }

  /** Assigns the roles according to the leader of a queue. */
  async follow(queue) {
    const rows = await this.control('list_queues', '--no-table-headers', 'name', 'pid');
    const pid = new RegExp(`^${queue}\t(.*)`, 'm').exec(rows)[1];
    const leader = this.cluster.nodes.findIndex(({ nodeName }) => pid.includes(nodeName));
    this.roles = { leader, clients: (leader + 1) % 3, mirror: (leader + 2) % 3 };
  }

  async measure(operation) {
    const bystander = await this.channel();
    this.#closers.pop();
    const { queue } = await bystander.assertQueue(`bystander${this.roles.clients}`, { maxLength: 10 });
    const result = { waitMs: 0, mb: 0 };
    let isOver = false;
    const watching = (async () => {
      for (; !isOver; await sleep(pingMs)) {
        const sentMs = performance.now();
        bystander.sendToQueue(queue, Buffer.alloc(16), { persistent: true });
        await bystander.waitForConfirms();
        result.waitMs = Math.max(result.waitMs, performance.now() - sentMs);
        result.mb = Math.max(result.mb, ...this.cluster.pids.map((pid) => readMemory(pid)?.anonKib / 1024 || 0));
      }
    })();
    const sinceMs = Date.now();
    const written = () => new Map(this.cluster.pids.filter(isRunning).map((pid) => [pid, writtenBytesOf(pid)]));
    const before = written();
    try {
      await Promise.race([operation(), watching]);
      result.seconds = (Date.now() - sinceMs) / 1000;
      await sleep(afterMs);
    } finally {
      isOver = true;
      await watching.finally(() => bystander.connection.close());
    }
    const writtenMb = [...written()].reduce((sum, [pid, bytes]) => sum + bytes - (before.get(pid) ?? 0), 0) / 1e6;
    return { ...result, writtenMb, stepMs: this.#longestStep(sinceMs) };
  }

  #longestStep(sinceMs) {
    const lines = readdirSync(this.folder).flatMap((name) => readFileSync(join(this.folder, name), 'utf8').split('\n'));
    const steps = lines.map((line) => line.split(' ').map(Number)).filter(([endMs]) => endMs >= sinceMs);
    return steps.reduce((longest, [, ms]) => Math.max(longest, ms), 0);
  }
}

function isRunning(pid) {
  try {
    return process.kill(pid, 0);
  } catch {
    return false; // expected: it has ended
  }
}
