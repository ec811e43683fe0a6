/** The services and settings that all MQTT connections of a node share. */

import type { FrontEndContext } from '../../network/front-end-context.ts';
import type { Admission } from './connection/admission.ts';
import type { ExchangeCheck } from './connection/exchange-check.ts';
import type { ExactlyOnceStates } from './exactly-once/states.ts';
import type { ClientHistory } from './history.ts';
import type { TopicMapping } from './mapping/topic-mapping.ts';
import type { RetainedStore } from './retained/retained-store.ts';
import type { NodeSessions } from './session/node-sessions.ts';
import type { MqttSettings } from './settings.ts';

/** Maximum number of unfinished QoS 1 and 2 publishes of an MQTT 5 client. Concurrent publishes share disk syncs. */
export const RECEIVE_MAXIMUM = 1024;

export interface MqttContext {
  readonly node: FrontEndContext;
  readonly settings: MqttSettings;
  readonly topics: TopicMapping;
  readonly exchangeCheck: ExchangeCheck;
  readonly admission: Admission;
  readonly sessions: NodeSessions;
  readonly history: ClientHistory;
  readonly exactlyOnce: ExactlyOnceStates;
  readonly retained: RetainedStore;
  /** Returns the cluster's time, by which messages expire. */
  expiryTimeMs(): number;
  /** Returns the value of a global runtime parameter as plain JSON. */
  globalParameter(name: string): unknown;
}
