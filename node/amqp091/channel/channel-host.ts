/** The interface through which a channel uses its connection. */

import type { AmqpError } from '../../../proto/amqp091/errors.ts';
import type { Method } from '../../../proto/amqp091/methods.generated.ts';
import type { TurnQueue } from '../../../proto/base/time/turn-queue.ts';
import type { Timers } from '../../base/timers.ts';
import type { MemoryHolder } from '../../broker/front-end/client-memory.ts';
import type { Session } from '../../broker/front-end/session.ts';
import type { HolderId } from '../../broker/queue/queue.ts';
import type { FrontEndContext, FrontEndSettings } from '../../network/front-end-context.ts';
import type { Outbox } from '../../network/output/outbox.ts';
import type { AlarmBlocker } from '../connection/alarm-blocker.ts';
import type { KeptBudget } from '../waiting.ts';
import type { Channel } from './channel.ts';

/** The capabilities that the client announced in connection.start-ok. */
export interface ClientCapabilities {
  readonly consumerCancelNotify: boolean;
  readonly connectionBlocked: boolean;
  readonly authenticationFailureClose: boolean;
  /**
   * The client is a shovel, which repeats each message that is refused. So its duplicates are confirmed, and its messages
   * may have any delivery time.
   */
  readonly confirmedDuplicates: boolean;
  /** The client is a link of Warren, which asks for `NO_BINDING_TEXT`. */
  readonly unboundReturns: boolean;
}

export interface ChannelHost {
  readonly session: Session;
  readonly outbox: Outbox;
  readonly turn: TurnQueue;
  readonly timers: Timers;
  readonly frameMax: number;
  readonly capabilities: ClientCapabilities;
  readonly keptBudget: KeptBudget;
  readonly memory: MemoryHolder;
  readonly context: Pick<FrontEndContext, 'spool' | 'broker' | 'timers'>;
  readonly maxMessageBytes: number;
  readonly settings: Pick<
    FrontEndSettings,
    'consumerTimeoutMs' | 'channelConsumersMax' | 'defaultPrefetch' | 'isForMovers'
  >;
  /** Whether memory is critically low. */
  readonly isMemoryCritical: boolean;
  nextHolderId(): HolderId;
  send(channelNumber: number, method: Method): void;
  sendHeartbeat(): void;
  /** Notified of publishes, so that it can pause the connection during an alarm. */
  readonly alarmBlocker: Pick<AlarmBlocker, 'onPublishing' | 'onBody' | 'onPeerBlock'>;
  /**
   * Stops reading the client's socket until `resumeReading` has been called for every `reason` given. `what` is shown
   * to operators.
   */
  pauseReading(reason: string, what: string): void;
  resumeReading(reason: string): void;
  /** Closes the connection with this error. */
  fail(error: AmqpError): void;
  /** Closes the socket without sending anything. */
  drop(reason: string): void;
  /** Called when the broker closes a channel with an error. `onChannelClosed` follows when its number is free again. */
  onChannelClosing(channel: Channel, error: AmqpError): void;
  /** Called when a channel has given up its consumers and deliveries. It is not listed from then on. */
  onChannelReleased(channel: Channel): void;
  onChannelClosed(channel: Channel): void;
  /** Called when a channel has stopped waiting for an answer. */
  onChannelIdle(): void;
}
