/** A cluster node that keeps its name, ports and data while its program is replaced. */

import { join } from 'node:path';
import { control } from '../clustered/support/local-cluster.ts';
import { freePort } from '../support/broker/ports.ts';
import { type Ready, WarrenProcess } from '../support/broker/warren-process.ts';
import { builtSettings } from '../support/stomp/presence.ts';

/** Former releases refuse these keys. */
const NEW_SETTINGS = { 'warren.http_publish.ip': '127.0.0.1', 'warren.http_publish.port': '0' };

export interface Place {
  readonly name: string;
  readonly amqp: number;
  readonly peer: number;
}

export async function placesOf(count: number): Promise<readonly Place[]> {
  const places: Place[] = [];
  for (let i = 1; i <= count; i++) {
    places.push({ name: `warren${i}@localhost`, amqp: await freePort(), peer: await freePort() });
  }
  return places;
}

export class UpgradedNode {
  readonly place: Place;
  readonly dataDir: string;
  private readonly folder: string;
  private readonly settings: Readonly<Record<string, string>>;
  private running: WarrenProcess | null = null;

  constructor(place: Place, places: readonly Place[], folder: string) {
    this.place = place;
    this.folder = folder;
    this.dataDir = join(folder, place.name);
    const peers = places.map(({ name, peer }, i) => [
      `cluster_formation.classic_config.nodes.${i + 1}`,
      `${name}:${peer}`,
    ]);
    this.settings = {
      ...Object.fromEntries(peers),
      'listeners.tcp.default': String(place.amqp),
      'mqtt.listeners.tcp.default': '127.0.0.1:0',
      ...builtSettings({ 'stomp.listeners.tcp.default': '127.0.0.1:0' }),
      'cluster.port': String(place.peer),
      'cluster.interface': '127.0.0.1',
      'distribution.port': '0',
    };
  }

  get url(): string {
    return `amqp://127.0.0.1:${this.place.amqp}`;
  }

  get ready(): Ready {
    if (this.running === null) throw new Error(`${this.place.name} is not running`);
    return this.running.ready;
  }

  /** The log since the last start. */
  get output(): string {
    return this.running?.output ?? '';
  }

  /** @param program the `bin/warren` to run, or null for the one of this checkout */
  async start(program: string | null, settings: Readonly<Record<string, string>> = {}): Promise<void> {
    this.running = await WarrenProcess.start({
      ...(program === null ? {} : { program }),
      dataDir: this.dataDir,
      words: ['--node-name', this.place.name, '--cookie-file', join(this.folder, 'cookie')],
      settings: { ...this.settings, ...(program === null ? NEW_SETTINGS : {}), ...settings },
    });
  }

  /** Stops the node normally. */
  async stop(): Promise<void> {
    await this.running?.stop();
    this.running = null;
  }

  control(...words: readonly string[]): Promise<string> {
    return control(this.ready, ...words);
  }
}
