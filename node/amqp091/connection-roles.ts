/** The interfaces through which the parts of a connection use the connection. */

import type { ReadingGateOwner } from '../network/input/reading-gate.ts';
import type { OutboxOwner } from '../network/outbox.ts';
import type { UnfinishedOwner } from '../network/unfinished-contents.ts';
import type { AlarmBlockerOwner } from './alarm-blocker.ts';
import type { ChannelHost } from './channel-host.ts';
import type { HandshakeHost } from './handshake.ts';
import type { HeartbeatOwner } from './heartbeat.ts';
import type { InputOwner } from './input.ts';

export type ConnectionRoles = ChannelHost &
  HandshakeHost &
  OutboxOwner &
  HeartbeatOwner &
  ReadingGateOwner &
  AlarmBlockerOwner &
  InputOwner &
  UnfinishedOwner;
