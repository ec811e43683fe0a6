/** Creates what the connections of all protocols share. */
import { ownDescriptorLimits } from '../../cluster/transport/peer/descriptors.ts';
import type { NodeParts } from '../admin/node-parts.ts';
import { ClientTimers } from '../base/timers.ts';
import { warrenVersion } from '../base/version.ts';
import { inCategory } from '../logging/category.ts';
import { ConnectionRoom } from '../network/accept/connection-room.ts';
import { HANDSHAKES_MAX, Handshakes } from '../network/accept/handshakes.ts';
import type { RoomWatch } from '../network/accept/room-watch.ts';
import { Endings } from '../network/consuming/endings.ts';
import type { FrontEndContext } from '../network/front-end-context.ts';
import { afterTicks, InputTurn } from '../network/input/input-turn.ts';
import { Spool } from '../network/input/spool.ts';
import { openNameless } from '../network/input/spool-file.ts';
import { BufferPool } from '../network/output/buffer-pool.ts';

type ContextParts = Pick<NodeParts, 'config' | 'log' | 'metadata' | 'broker' | 'access' | 'alarms'>;

export function contextOf(parts: ContextParts, watch: RoomWatch): FrontEndContext {
  const { broker, log, alarms } = parts;
  const { values } = parts.config;
  const { view } = parts.metadata;
  const timers = new ClientTimers(broker.clock);
  const buffers = new BufferPool(broker.budgets.transit);
  broker.caches.keep(buffers, 0); // the pool has its own limits
  const handshakes = new Handshakes(HANDSHAKES_MAX, (max) => {
    log.warn(`${max} connections have not logged in yet: the oldest of them are closed for new ones`);
  });
  const roomLimits = { descriptors: ownDescriptorLimits().clients, connections: values.connectionMax ?? Infinity };
  const room: ConnectionRoom = new ConnectionRoom(roomLimits, handshakes, (shortage) =>
    watch.onShortage(shortage, room),
  );
  const inputTurn = new InputTurn(broker.turn, broker.clock, afterTicks);
  broker.connections.pace = (close) => inputTurn.change(close);
  return {
    broker,
    access: parts.access.forProtocol('amqp091'),
    timers,
    buffers,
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
      clusterId: () => view.get('cluster', 'cluster')?.clusterId ?? '',
      clusterName: () => view.get('cluster', 'cluster')?.name ?? '',
    },
    log: {
      info: (text) => log.info(text, inCategory('connection')),
      warning: (text, category = 'connection') => log.warn(text, inCategory(category)),
    },
    room,
    handshakes,
    endings: new Endings(broker.turn),
    inputTurn,
    spool: new Spool({
      broker,
      timers,
      memory: alarms.memory,
      disk: alarms.disk,
      open: () => openNameless(values.dataDir),
      warn: (text) => log.warn(text),
    }),
    relay: { current: null },
  };
}
