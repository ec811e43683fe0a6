// The broker of a soak test: three nodes of an aged build, or a running broker of which at least the address is known.
// Both have `nodes` with `{ name, uri, pid, dataDir }`.
import { execFile } from 'node:child_process';
import { existsSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { WarrenNode } from '../support/broker-node.mjs';
import { clusterKinds } from '../support/clusters.mjs';
import { copyChanged, edges, limits } from './ageing.mjs';

const inside = new URL('inside.mjs', import.meta.url).href;
/** The edges of 32-bit integers, and an uptime of 139 years. */
const clockEdgesMs = [2 ** 31, 2 ** 32, 2 ** 42];
const ownSettings = [
  'vm_memory_high_watermark.absolute=512MiB', // a cache with too large a limit stops growing, but causes an alarm
  'cluster.node_timeout=30000', // the machine may be busy
  ...['handshake_timeout', 'mqtt.login_timeout', 'stomp.login_timeout'].map((key) => `${key}=60000`),
  'log.console.level=error', // each connection that is cut would cause a warning
];

export function runningBroker({ uri, pid, dataDir }) {
  const nodes = [{ name: 'broker', uri, pid, dataDir }];
  return { nodes, isOwn: false, isChanged: false, start() {}, stop: () => [], inUseBytes: () => Number.NaN };
}

export class OwnCluster {
  isOwn = true;
  nodes = [];
  #cluster;

  /**
   * @param keep the folder for the data, or null for a temporary one
   * @param program is started unchanged instead of the aged build, unless it is null
   */
  constructor(workshop, { keep, program, warrenctl, isYoung, settings }) {
    this.workshop = workshop;
    this.warrenctl = warrenctl ?? join(WarrenNode.checkout, 'bin/warrenctl');
    this.program = program;
    this.isChanged = program === null;
    this.isAged = this.isChanged && !isYoung;
    if (this.isChanged) {
      const folder = workshop.makeFolder('soak-build');
      copyChanged(WarrenNode.checkout, folder, [...(isYoung ? [] : edges()), ...limits]);
      WarrenNode.checkout = folder;
    }
    const cluster = new clusterKinds.warren(workshop, 3);
    Object.assign(cluster, { program, isDetached: true, settings: [...ownSettings, ...settings] });
    if (keep !== null) cluster.dataDir = join(keep, 'data');
    cluster.variables = {
      SOAK: JSON.stringify({ folder: cluster.folder, pid: process.pid, clockEdgesMs: this.isAged ? clockEdgesMs : [] }),
      NODE_OPTIONS: `${process.env.NODE_OPTIONS ?? ''} --import=${inside}`,
    };
    this.#cluster = cluster;
  }

  async start() {
    for (const node of this.nodes) rmSync(this.#fileOf(node, 'exit'), { force: true });
    await this.#cluster.start();
    this.nodes = this.#cluster.nodes.map((node) => {
      const [name] = node.nodeName.split('@');
      const uri = `amqp://guest:guest@127.0.0.1:${node.ports.amqp}`;
      return { ...node, name, uri, host: '127.0.0.1', dataDir: join(this.#cluster.dataDir, name) };
    });
  }

  /** Stops all nodes. Returns a text for each one that has not ended normally. */
  async stop() {
    await this.#cluster.stop();
    return this.nodes.flatMap((node) => {
      const code = this.#read(node, 'exit');
      return code === 0 ? [] : `${node.name} ended with ${Number.isNaN(code) ? 'a signal' : `code ${code}`}`;
    });
  }

  /** Returns the output of `warrenctl` for the node with this index. */
  async command(index, ...words) {
    const { ports, cookieFile } = this.nodes[index];
    const address = ['--address', `127.0.0.1:${ports.admin}`, '--cookie-file', cookieFile, '-q'];
    return (await promisify(execFile)(process.execPath, [this.warrenctl, ...address, ...words])).stdout;
  }

  /** The same without a process, for frequent calls. It lacks the commands of plugins. */
  control(index, ...words) {
    return this.#cluster.control(index, ...words);
  }

  /** Returns the memory of objects and buffers, without garbage. */
  inUseBytes(node) {
    return this.#read(node, 'in-use');
  }

  #read(node, kind) {
    const file = this.#fileOf(node, kind);
    return existsSync(file) ? Number(readFileSync(file, 'utf8')) : Number.NaN;
  }

  #fileOf({ name }, kind) {
    return join(this.#cluster.folder, `${name}.${kind}`);
  }
}
