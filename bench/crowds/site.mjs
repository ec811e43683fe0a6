// The nodes that a crowd uses: a cluster of Warren or RabbitMQ with a listener for one protocol, with or without TLS.
// In: a Workshop, the broker and the listener. Out: ports, processor time, memory and broken links. Needs Linux.

import { resolve } from 'node:path';
import { root, WarrenNode } from '../support/broker-node.mjs';
import { makeCertificate } from '../support/certificate.mjs';
import { clusterKinds } from '../support/clusters.mjs';
import { cpuSecondsOf, readMemory } from '../support/memory.mjs';
import { findFreePort, waitUntilListening } from '../support/serving.mjs';
import { killPid } from '../support/workshop.mjs';

/** The setting of each listener, by the name of its port in Warren's ready file. */
const listeners = {
  amqps: 'listeners.ssl.default',
  mqtt: 'mqtt.listeners.tcp.default',
  mqtts: 'mqtt.listeners.ssl.default',
};

/** A warning about a single connection, of which a storm causes thousands. */
const aboutClient = /:\d+ -> 127\.0\.0\.1:/;

export class Site {
  /** Links that a running node lost to another running node. Null for RabbitMQ. */
  brokenLinks = null;
  #service;
  #rabbitPorts = null;
  /** The indexes of the nodes that are down. */
  #stopped = [];
  #cpuSecondsOfStopped = 0;

  constructor(workshop, { kind = 'warren', checkout = root, ...fields }, count) {
    this.checkout = WarrenNode.checkout = resolve(checkout);
    this.cluster = Object.assign(new clusterKinds[kind](workshop, count), fields);
  }

  /** @param settings of Warren's nodes */
  async start(protocol, keyType, settings) {
    const { cluster } = this;
    this.#service = keyType === 'none' ? protocol : `${protocol}s`;
    const tls = keyType === 'none' ? [] : makeCertificate(cluster.folder, keyType);
    const listenOn = (port) => (this.#service === 'amqp' ? [] : [`${listeners[this.#service]}=127.0.0.1:${port}`]);
    if (cluster.name === 'warren') {
      this.brokenLinks = 0;
      cluster.settings = [...tls, ...(keyType === 'none' ? [] : listenOn(0)), ...settings];
      cluster.onLogLine = (line) => this.#readLog(line);
    } else if (this.#service !== 'amqp') {
      this.#rabbitPorts = await Promise.all(Array.from({ length: cluster.count }, findFreePort));
      const noPlainMqtt = this.#service === 'mqtts' ? ['mqtt.listeners.tcp=none'] : [];
      // Warren replicates the queues of sessions by default.
      const sessions = protocol === 'mqtt' && cluster.count > 1 ? ['mqtt.durable_queue_type=quorum'] : [];
      cluster.plugins = protocol === 'mqtt' ? ['rabbitmq_mqtt'] : [];
      cluster.settingsByNode = this.#rabbitPorts.map((port) => [
        ...tls,
        ...listenOn(port),
        ...noPlainMqtt,
        ...sessions,
      ]);
    }
    await cluster.start();
    for (const port of this.ports) await waitUntilListening(port);
  }

  get ports() {
    return this.cluster.nodes?.map(({ ports }) => ports[this.#service]) ?? this.#rabbitPorts ?? this.cluster.ports;
  }

  /** The processor time of all nodes, without the time that stopped nodes took to stop. */
  get cpuSeconds() {
    return this.#runningPids().reduce((sum, pid) => sum + cpuSecondsOf(pid), this.#cpuSecondsOfStopped);
  }

  /** The private memory of the largest node. */
  get memoryKib() {
    return Math.max(...this.#runningPids().map((pid) => readMemory(pid).anonKib));
  }

  async stopNode(index, signal) {
    this.#cpuSecondsOfStopped += cpuSecondsOf(this.cluster.pids[index]);
    this.#stopped.push(index);
    await this.cluster.stopNode(index, signal);
  }

  async startAgain() {
    await this.cluster.startAgain();
    this.#stopped = [];
  }

  /** Kills the nodes, because a normal stop would first hand over thousands of queues. */
  discard() {
    this.cluster.onLogLine = () => {};
    for (const pid of this.#runningPids()) killPid(pid, 'SIGKILL');
    return this.cluster.discard();
  }

  #runningPids() {
    return (this.cluster.pids ?? []).filter((_, index) => !this.#stopped.includes(index));
  }

  #readLog(line) {
    const peer = /the link with (\S+) is down/.exec(line)?.[1];
    const isStopped = this.#stopped.some((index) => this.cluster.nodes[index].nodeName === peer);
    if (peer !== undefined && !isStopped) this.brokenLinks++;
    if (!aboutClient.test(line)) console.error(line);
  }
}
