/** Creates the parts of MQTT and connects them. Importing this file loads the code of the protocol. */
import { rowKey } from '../../../cluster/metadata/definitions.ts';
import type { NodeParts } from '../../admin/node-parts.ts';
import type { FrontEndContext } from '../../network/front-end-context.ts';
import type { ProtocolService } from '../../network/ports/service.ts';
import { ExactlyOnceStates } from './exactly-once/states.ts';
import { MqttFrontEnd } from './front-end.ts';
import { TopicMapping } from './mapping/topic-mapping.ts';
import type { RetainedStore } from './retained/retained-store.ts';
import { NodeSessions } from './session/node-sessions.ts';
import { mqttSettings } from './settings.ts';

export function startMqtt(parts: NodeParts, context: FrontEndContext, retained: RetainedStore): ProtocolService {
  const { broker, metadata } = parts;
  const settings = parts.config.read(mqttSettings);
  const sessions = new NodeSessions({
    ...parts,
    retained,
    mapping: new TopicMapping(settings.isSparkplug),
    exchange: settings.exchange,
    durableQueueType: settings.durableQueueType,
    log: context.log,
  });
  const frontEnd = new MqttFrontEnd(context, settings, {
    sessions,
    exactlyOnce: new ExactlyOnceStates(broker),
    retained,
    globalParameter: (name) => metadata.view.get('parameters', rowKey('', '', name))?.value ?? null,
  });
  sessions.start();
  return {
    serve: (socket) => frontEnd.serve(socket),
    stop: () => sessions.stop(),
  };
}
