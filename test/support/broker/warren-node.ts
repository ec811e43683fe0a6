/**
 * Starts a Warren inside the test process with `startNode`, the function that embedding programs use. By
 * default, it keeps no data and uses any free port.
 */
import { rmSync } from 'node:fs';
import type { NodeTesting, Operable } from '../../../node/wiring/node-options.ts';
import { lateQueues } from '../queues/late-queue.ts';
import { movedQueues } from '../queues/moved-queue.ts';
import type { BrokerAddress } from '../raw-client/connection.ts';
import { temporaryFolder } from '../temporary-folder.ts';
import { WarrenAdmin } from './warren-admin.ts';

/** The part of the module that tests use. */
interface NodeModule {
  startNode(options: StartOptions): Promise<StartedNode>;
}

interface StartedNode {
  readonly ports: { readonly amqp: number | null };
  stop(): Promise<void>;
}

interface StartOptions {
  /** The node keeps no data if this is not set. */
  readonly dataDir?: string;
  readonly port: number;
  /** Settings, as in rabbitmq.conf. */
  readonly config: Readonly<Record<string, string>>;
  readonly testing: NodeTesting;
}

export interface RunningWarren {
  readonly address: BrokerAddress;
  readonly admin: WarrenAdmin;
  stop(): Promise<void>;
  restart(): Promise<void>;
}

export interface WarrenOptions {
  readonly settings: Readonly<Record<string, string>>;
  /** True keeps the data when `restart` is called. */
  readonly isDurable: boolean;
}

export async function startWarren(options: WarrenOptions): Promise<RunningWarren> {
  const dataDir = options.isDurable ? temporaryFolder('test') : null;
  let launched = await launch(options, dataDir, 0);
  const { port } = launched;
  return {
    address: { host: '127.0.0.1', port },
    admin: new WarrenAdmin(() => launched.operable),
    stop: async () => {
      await launched.node.stop();
      if (dataDir !== null) rmSync(dataDir, { recursive: true, force: true });
    },
    restart: async () => {
      await launched.node.stop();
      launched = await launch(options, dataDir, port);
    },
  };
}

interface Launched {
  readonly node: StartedNode;
  readonly port: number;
  readonly operable: Operable;
}

async function launch(options: WarrenOptions, dataDir: string | null, wantedPort: number): Promise<Launched> {
  const module: NodeModule = await import(new URL('../../../node/index.ts', import.meta.url).href);
  const operables: Operable[] = [];
  const node = await module.startNode({
    ...(dataDir === null ? {} : { dataDir }),
    port: wantedPort,
    config: options.settings,
    testing: {
      ...standIn(),
      onOperable: (operable) => operables.push(operable),
    },
  });
  const port = node.ports.amqp;
  const [operable] = operables;
  if (port === null) throw new Error('the node opened no AMQP listener');
  if (operable === undefined) throw new Error('the node did not hand its operations to the test');
  return { node, port, operable };
}

/**
 * Returns queues that behave as if another node led them. WARREN_QUEUE_WRAPPER=late delays answers by some
 * turns, =moved asks callers to repeat calls. WARREN_QUEUE_SEED repeats a run.
 */
function standIn(): NodeTesting {
  const kind = process.env['WARREN_QUEUE_WRAPPER'] ?? '';
  const seed = Number(process.env['WARREN_QUEUE_SEED'] ?? 1);
  switch (kind) {
    case '':
      return {};
    case 'late':
      return { createQueue: lateQueues(seed) };
    case 'moved':
      return { createQueue: movedQueues(seed) };
    default:
      throw new Error(`WARREN_QUEUE_WRAPPER is '${kind}', expected late or moved`);
  }
}
