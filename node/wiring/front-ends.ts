/**
 * Opens the listeners that clients connect to, and ends their connections when
 * the node stops.
 *
 * If the default AMQP port cannot be opened, the node logs a warning and starts without it. If a configured one cannot
 * be opened, or if that leaves no listener of any protocol, the start fails. With `listeners.tcp = none`, a node starts
 * without any listener, because it can still hold replicas.
 * The ports of other protocols are managed by `ProtocolPorts`.
 */
import { ownDescriptorLimits } from '../../cluster/drivers/peer/descriptors.ts';
import type { MetadataView } from '../../cluster/metadata-client.ts';
import type { Access } from '../access/access.ts';
import { systemRepeater } from '../alarms/alarm-setter.ts';
import type { Warnings } from '../alarms/warnings.ts';
import { ListenFault } from '../base/listen-fault.ts';
import { StartError } from '../base/start-error.ts';
import { SystemTimers } from '../base/timers.ts';
import { warrenVersion } from '../base/version.ts';
import type { Broker } from '../broker/broker.ts';
import { SHUTDOWN_TEXT } from '../broker/front-end.ts';
import type { NodeConfig } from '../config/config.ts';
import type { ListenAddress } from '../config/values.ts';
import { inCategory } from '../logging/category.ts';
import type { Acceptor, ListenerTls } from '../network/accept/acceptor.ts';
import { BufferPool } from '../network/buffer-pool.ts';
import { ConnectionRoom } from '../network/connection-room.ts';
import { Endings } from '../network/endings.ts';
import { protocolAcceptor } from '../network/first-bytes.ts';
import type { FrontEndContext } from '../network/front-end-context.ts';
import { HANDSHAKES_MAX, Handshakes } from '../network/handshakes.ts';
import { InputTurn } from '../network/input/input-turn.ts';
import { Listener } from '../network/listener.ts';
import type { ListenerStatus } from '../network/listener-status.ts';
import type { NodeServices } from '../network/ports/service.ts';
import { type DescriptorStatus, RoomWatch, systemDescriptors } from '../network/room-watch.ts';
import type { NodeTls } from '../network/tls/node-tls.ts';
import type { ServerTls } from '../network/tls/server-tls.ts';
import type { TrustStore } from '../network/tls/trust-store.ts';
import type { UnfinishedContents } from '../network/unfinished-contents.ts';
import { ProtocolPorts } from '../network/ports/protocol-ports.ts';
import { pluginProtocols } from '../plugin-host/protocol-registry.ts';
import type { ClientPorts, NodeOptions } from './node-options.ts';
import { protocolsOf } from './protocols.ts';

/** How long clients have to answer connection.close. After that, their sockets close when the process ends. */
const CLOSE_MS_MAX = 3000;
const NO_LISTENER = 'no listener for AMQP, MQTT or STOMP is open; set listeners.tcp.default or listeners.ssl.default';

export interface FrontEndParts extends NodeServices {
  readonly options: NodeOptions;
  readonly access: { forProtocol(protocol: string): Access };
  readonly warnings: Warnings;
  readonly unfinished: UnfinishedContents;
  readonly tls: NodeTls;
}

export class FrontEnds {
  private readonly listeners: Listener[] = [];
  private readonly protocolPorts: ProtocolPorts[] = [];
  private readonly broker: Broker;
  private readonly endings: Endings;
  private readonly room: ConnectionRoom;
  private readonly watch: RoomWatch;
  private readonly stopWatch: () => void;
  /** False while the ports for clients are closed by an operator. */
  isListening = true;
  /** Shown in `status`; set when the admin service listens. */
  adminListeners: () => readonly ListenerStatus[] = () => [];
  /** Shown in `status`; set when the HTTP services are open. */
  httpListeners: () => readonly ListenerStatus[] = () => [];

  private constructor(broker: Broker, context: FrontEndContext, watch: RoomWatch) {
    this.broker = broker;
    this.endings = context.endings;
    this.room = context.room;
    this.watch = watch;
    this.stopWatch = watch.start(this.room, systemRepeater);
  }

  /** @throws StartError */
  static async open(parts: FrontEndParts): Promise<FrontEnds> {
    const { options, broker, access, metadata, warnings, tls } = parts;
    const {
      config: { values },
      plugins,
      log,
    } = options;
    const watch = new RoomWatch(ownDescriptorLimits(), systemDescriptors, warnings);
    const context = contextOf(parts, access.forProtocol('amqp091'), metadata.view, watch);
    const sharedCertificates = certificatesOnDemand(options, tls);
    const frontEnds = new FrontEnds(broker, context, watch);
    const accept = protocolAcceptor(protocolsOf(context), context);
    const faults: string[] = [];
    try {
      for (const { address, listenerTls } of await placesOf(values, sharedCertificates)) {
        const listener = await openListener(address, listenerTls, values, context, accept);
        if (listener instanceof ListenFault)
          faults.push(`${listener.message}: AMQP is not served there; ${hintOf(address)}`);
        else frontEnds.listeners.push(listener);
      }
      const webSocketPorts = () => frontEnds.protocolPorts.flatMap((ports) => ports.webSocketPorts());
      const shared = { ...parts, values, plugins, sharedCertificates, webSocketPorts };
      for (const protocol of pluginProtocols) {
        const own = { ...context, access: access.forProtocol(protocol.name) };
        const ports = new ProtocolPorts(protocol, { ...shared, context: own });
        frontEnds.protocolPorts.push(ports);
        await ports.open();
      }
      if (frontEnds.status().length === 0) {
        if (faults.length > 0) throw new StartError(`no client can connect: ${faults[0]}`);
        log.warn(`no client can connect: ${NO_LISTENER}`);
      }
      for (const fault of faults) log.warn(fault);
    } catch (error) {
      await frontEnds.close();
      throw error;
    }
    return frontEnds;
  }

  /** Returns the first open port of each kind. */
  ports(): ClientPorts {
    const listeners = this.status();
    const portOf = (wanted: string) => listeners.find(({ protocol }) => protocol === wanted)?.port ?? null;
    return {
      amqp: portOf('amqp'),
      amqps: portOf('amqp/ssl'),
      httpPublish: portOf('http/publish'),
      httpsPublish: portOf('https/publish'),
      mqtt: portOf('mqtt'),
      mqtts: portOf('mqtt/ssl'),
      webMqtt: portOf('http/web-mqtt'),
      webMqtts: portOf('https/web-mqtt'),
      stomp: portOf('stomp'),
      stomps: portOf('stomp/ssl'),
      webStomp: portOf('http/web-stomp'),
      webStomps: portOf('https/web-stomp'),
    };
  }

  status(): readonly ListenerStatus[] {
    const amqp = this.listeners.map((listener) => ({
      interface: listener.host ?? '[::]',
      port: listener.port,
      ...(listener.tls === null
        ? { protocol: 'amqp', purpose: 'AMQP 0-9-1' }
        : { protocol: 'amqp/ssl', purpose: 'AMQP 0-9-1 over TLS', certificates: listener.tls.certificates.status() }),
    }));
    const others = this.protocolPorts.flatMap((ports) => ports.status());
    return [...this.adminListeners(), ...amqp, ...others, ...this.httpListeners()];
  }

  /** Closes or reopens all ports for clients. Connections stay open. @throws ListenFault */
  async setListening(isOn: boolean): Promise<void> {
    this.isListening = isOn;
    for (const ports of [...this.listeners, ...this.protocolPorts]) await ports.setListening(isOn);
  }

  descriptors(): DescriptorStatus {
    return this.watch.status(this.room);
  }

  /** Stops listening and closes all connections gracefully. Resolves when they have closed, or after a time-out. */
  async close(): Promise<void> {
    this.stopWatch();
    for (const listener of this.listeners) listener.close();
    for (const ports of this.protocolPorts) await ports.close();
    const { connections, clock } = this.broker;
    for (const connection of [...connections.all()]) connection.close(SHUTDOWN_TEXT);
    const until = clock.monotonicMs() + CLOSE_MS_MAX;
    while (connections.count + this.endings.count > 0 && clock.monotonicMs() < until) {
      await new Promise((resolve) => setTimeout(resolve, 5));
    }
    for (const ports of this.protocolPorts) await ports.stop();
  }
}

function contextOf(
  { options, broker, unfinished }: FrontEndParts,
  access: Access,
  view: MetadataView,
  watch: RoomWatch,
): FrontEndContext {
  const { config, log } = options;
  const values = config.values;
  const timers = new SystemTimers();
  const handshakes = new Handshakes(HANDSHAKES_MAX, (max) => {
    log.warn(`${max} connections have not logged in yet: the oldest of them are closed for new ones`);
  });
  const roomLimits = { descriptors: ownDescriptorLimits().clients, connections: values.connectionMax ?? Infinity };
  const room: ConnectionRoom = new ConnectionRoom(roomLimits, handshakes, (shortage) =>
    watch.onShortage(shortage, room),
  );
  return {
    broker,
    access,
    timers,
    buffers: new BufferPool(timers),
    settings: {
      frameMax: values.frameMax,
      initialFrameMax: values.initialFrameMax,
      channelMax: values.channelMax,
      heartbeatSeconds: values.heartbeatSeconds,
      handshakeTimeoutMs: values.handshakeTimeoutMs,
      mechanisms: values.authMechanisms,
      certificateLogin: {
        from: values.certificateLoginFrom,
        sanType: values.certificateLoginSanType,
        sanIndex: values.certificateLoginSanIndex,
      },
      maxMessageBytes: values.maxMessageBytes,
      channelConsumersMax: values.channelConsumersMax,
      defaultPrefetch: values.defaultPrefetch,
      consumerTimeoutMs: values.consumerTimeoutMs,
    },
    product: {
      name: 'Warren',
      version: warrenVersion,
      platform: `Node.js ${process.versions.node}`,
      clusterName: () => view.get('cluster', 'cluster')?.name ?? '',
    },
    log: {
      info: (text) => log.info(text, inCategory('connection')),
      warning: (text, category = 'connection') => log.warn(text, inCategory(category)),
    },
    room,
    handshakes,
    endings: new Endings(broker.turn),
    inputTurn: new InputTurn(broker.turn, broker.clock),
    unfinished,
  };
}

interface Place {
  readonly address: ListenAddress;
  readonly listenerTls: ListenerTls | null;
}

/** Returns the configured addresses, those without TLS first. @throws StartError for certificates that can't be used */
async function placesOf(values: NodeConfig, certificates: () => Promise<ServerTls>): Promise<readonly Place[]> {
  const plain = values.tcpListeners.map((address) => ({ address, listenerTls: null }));
  if (values.tlsListeners.length === 0) return plain;
  const listenerTls = { certificates: await certificates(), handshakeTimeoutMs: values.tlsHandshakeTimeoutMs };
  return [...plain, ...values.tlsListeners.map((address) => ({ address, listenerTls }))];
}

/** Returns a function that loads the certificates in `ssl_options` once, for the listeners of all protocols. */
function certificatesOnDemand({ config: { values }, plugins }: NodeOptions, tls: NodeTls): () => Promise<ServerTls> {
  const { trustStoreDirectory: directory, trustStoreRefreshSeconds: refreshSeconds } = values;
  let trustStore: TrustStore | null = null;
  let certificates: ServerTls | null = null;
  return async () => {
    if (directory !== null) trustStore ??= await tls.openTrustStore(directory, refreshSeconds * 1000);
    // RabbitMQ's trust store plugin makes client certificates mandatory. Do the same, because a configuration may rely
    // on it to keep clients out.
    const isRequired = trustStore !== null || plugins.isEnabled('rabbitmq_trust_store');
    const required = isRequired ? { isPeerVerified: true, isPeerCertRequired: true } : {};
    certificates ??= await tls.open('ssl_options', { ...values.tlsOptions, ...required }, trustStore);
    return certificates;
  };
}

/**
 * Opens a listener. If a default port can't be opened, it returns the fault.
 * @throws StartError if a configured port can't be opened
 */
async function openListener(
  address: ListenAddress,
  tls: ListenerTls | null,
  values: NodeConfig,
  context: FrontEndContext,
  accept: Acceptor,
): Promise<Listener | ListenFault> {
  const proxy = values.hasProxyProtocol
    ? { trusted: values.trustedProxies, timeoutMs: values.handshakeTimeoutMs }
    : null;
  const options = {
    backlog: values.tcpBacklog,
    isNoDelay: values.tcpNoDelay,
    hasKeepAlive: values.tcpKeepAlive,
    tls,
    proxy,
  };
  try {
    return await Listener.open(address, options, context, accept);
  } catch (error) {
    if (!(error instanceof ListenFault)) throw error;
    if (address.isExplicit) {
      const setting = tls === null ? '--port or listeners.tcp.default' : 'listeners.ssl.default';
      throw new StartError(`${error.message}; set another one with ${setting}`, error);
    }
    return error;
  }
}

function hintOf({ port }: ListenAddress): string {
  return `set another port with --port or listeners.tcp.default (port ${port} was the default)`;
}
