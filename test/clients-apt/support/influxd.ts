/** A private InfluxDB 1 server from apt, in a temporary folder and on free ports of 127.0.0.1. It needs no login. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { freePort } from '../../support/broker/ports.ts';
import { temporaryFolder } from '../../support/temporary-folder.ts';
import { ServerProcess } from './server-process.ts';

export const TAG_VALUES_MAX = 1000;

interface Result {
  readonly error?: string;
  readonly series?: readonly { name: string; columns: string[]; values?: unknown[][] }[];
}

export class Influxd {
  readonly host = '127.0.0.1';
  /** `start` creates this database. */
  readonly database = 'metrics';
  port = 0;
  private readonly folder = temporaryFolder('influxd');
  private server: ServerProcess | null = null;

  /** A restart uses the same HTTP port and data. */
  async start(): Promise<void> {
    const { folder, host } = this;
    this.port ||= await freePort();
    const lines = [
      'reporting-disabled = true',
      'reporting-enabled = false', // the name in Debian's build
      `bind-address = "${host}:${await freePort()}"`,
      `[meta]\ndir = "${folder}/meta"`,
      `[data]\ndir = "${folder}/data"\nwal-dir = "${folder}/wal"\nmax-values-per-tag = ${TAG_VALUES_MAX}`,
      '[monitor]\nstore-enabled = false',
      `[http]\nbind-address = "${host}:${this.port}"\nlog-enabled = false`,
    ];
    const file = join(folder, 'influxdb.conf');
    writeFileSync(file, `${lines.join('\n')}\n`);
    this.server = new ServerProcess('influxd', ['run', '-config', file]);
    await this.server.whenReady(() => this.query(`CREATE DATABASE ${this.database}`));
  }

  async stop(): Promise<void> {
    await this.server?.stop('SIGKILL');
  }

  /** Runs one statement of InfluxQL. Each row has `measurement`, and the columns that are not null. */
  async query(q: string, db: string = this.database): Promise<Record<string, unknown>[]> {
    const request = { method: 'POST', body: new URLSearchParams({ db, q }), headers: { connection: 'close' } };
    const response = await fetch(`http://${this.host}:${this.port}/query`, request);
    const answer = (await response.json()) as Result & { results?: Result[] };
    const { error, series = [] } = answer.results?.[0] ?? answer;
    if (error !== undefined) throw new Error(error);
    return series.flatMap(({ name, columns, values = [] }) =>
      values.map((row) => ({
        measurement: name,
        ...Object.fromEntries(columns.map((column, at) => [column, row[at]]).filter(([, value]) => value !== null)),
      })),
    );
  }
}
