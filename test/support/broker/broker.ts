/**
 * Starts the broker for a test file: Warren in this process, or RabbitMQ to check the expectations of the
 * tests.
 *
 * - `WARREN_TEST_TARGET=host:port` uses a running broker, `host:port:rabbit` a running RabbitMQ whose folder
 *   is in `WARREN_TEST_RABBIT_DIR` (see rabbit.ts). For administrative operations, a Warren also needs
 *   `WARREN_TEST_ADMIN=host:port` and `WARREN_TEST_COOKIE_FILE`.
 * - `WARREN_ORACLE=1` starts a RabbitMQ for this file.
 * - Otherwise, a Warren is started. Tests that stop the broker or change its settings need a separate one
 *   (`isOwn`).
 */
import type { RawChannel } from '../raw-client/channel.ts';
import { type ConnectOptions, connect } from '../raw-client/connect.ts';
import type { BrokerAddress, RawConnection } from '../raw-client/connection.ts';
import { RawConnection as Connection } from '../raw-client/connection.ts';
import type { BrokerAdmin } from './admin.ts';
import { WarrenControl } from './command-admin.ts';
import { RabbitControl, RabbitNode } from './rabbit.ts';
import { RABBIT_VERSION } from './rabbit-release.ts';
import { startWarren } from './warren-node.ts';

/** The part of a test context that is needed here. */
export interface TestScope {
  after(cleanUp: () => void): void;
}

export interface BrokerOptions {
  /** Settings, as in rabbitmq.conf. */
  readonly settings?: Readonly<Record<string, string>>;
  /** True starts a separate broker even if tests share a running one. Implied by settings and isDurable. */
  readonly isOwn?: boolean;
  /** True keeps durable queues and persistent messages when `restart` is called. */
  readonly isDurable?: boolean;
}

export type BrokerKind = 'warren' | 'rabbit';

interface Running {
  readonly address: BrokerAddress;
  readonly admin: BrokerAdmin;
  stop(): Promise<void>;
  restart(): Promise<void>;
}

export class TestBroker {
  readonly kind: BrokerKind;
  /** True for RabbitMQ 4, which differs on purpose from 3.13, the version that Warren follows. */
  readonly isRabbit4: boolean;
  readonly address: BrokerAddress;
  readonly admin: BrokerAdmin;
  private readonly running: Running;

  constructor(kind: BrokerKind, running: Running) {
    this.kind = kind;
    this.isRabbit4 = kind === 'rabbit' && RABBIT_VERSION.startsWith('4.');
    this.address = running.address;
    this.admin = running.admin;
    this.running = running;
  }

  /** Returns the value that is expected from this broker. Use it where Warren intentionally differs from RabbitMQ. */
  expected<T>(values: Readonly<Record<BrokerKind, T>>): T {
    return values[this.kind];
  }

  /** Opens a socket without a handshake. It is closed when the test ends. */
  async dial(scope: TestScope): Promise<RawConnection> {
    const connection = await Connection.dial(this.address);
    scope.after(() => connection.destroy());
    return connection;
  }

  /** Opens a connection. It is closed when the test ends. */
  async connect(scope: TestScope, options: ConnectOptions = {}): Promise<RawConnection> {
    const connection = await connect(this.address, options);
    scope.after(() => connection.destroy());
    return connection;
  }

  /** Opens a channel on a new connection. */
  async channel(scope: TestScope, options: ConnectOptions = {}): Promise<RawChannel> {
    const connection = await this.connect(scope, options);
    return connection.openChannel();
  }

  async stop(): Promise<void> {
    await this.running.stop();
  }

  /** Stops the broker normally and starts it again on the same port. Data is kept only with `isDurable`. */
  async restart(): Promise<void> {
    await this.running.restart();
  }
}

export async function startBroker(options: BrokerOptions = {}): Promise<TestBroker> {
  const { settings = {}, isDurable = false, isOwn = isDurable || Object.keys(settings).length > 0 } = options;
  const target = process.env['WARREN_TEST_TARGET'] ?? '';
  const [host = '', port = '', kind = 'warren'] = target.split(':');
  const isOracle = process.env['WARREN_ORACLE'] === '1' || kind === 'rabbit';
  if (target !== '' && !isOwn) return runningBroker({ host, port: Number(port) }, isOracle);
  if (!isOracle) return new TestBroker('warren', await startWarren({ settings, isDurable }));
  const rabbit = await RabbitNode.start(settings);
  return new TestBroker('rabbit', {
    address: rabbit.address,
    admin: rabbit.control,
    stop: () => rabbit.stop(),
    restart: () => rabbit.control.restart(),
  });
}

function runningBroker(address: BrokerAddress, isOracle: boolean): TestBroker {
  const folder = process.env['WARREN_TEST_RABBIT_DIR'] ?? '';
  const cookieFile = process.env['WARREN_TEST_COOKIE_FILE'] ?? '';
  const ours = (): BrokerAdmin =>
    cookieFile === '' ? noAdmin() : new WarrenControl(cookieFile, process.env['WARREN_TEST_ADMIN'] ?? '');
  const admin = isOracle ? new RabbitControl(folder) : ours();
  const notOurs = async (): Promise<void> => {};
  return new TestBroker(isOracle ? 'rabbit' : 'warren', {
    address,
    admin,
    stop: notOurs,
    restart: () => Promise.reject(new Error('this broker is shared by all tests: it is not restarted')),
  });
}

function noAdmin(): BrokerAdmin {
  const refuse = () => Promise.reject(new Error('no operator for this broker: start it through the test'));
  return new Proxy<BrokerAdmin>(Object.create(null), { get: () => refuse });
}
