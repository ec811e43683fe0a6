/** Creates the parts of MQTT and connects them. Importing this file loads the code of the protocol. */
import { rowKey } from '../../../cluster/metadata/definitions.ts';
import type { ProtocolService, ServiceParts } from '../../network/ports/service.ts';
import { ExactlyOnceStates } from './exactly-once/states.ts';
import { MqttFrontEnd } from './front-end.ts';
import { TopicMapping } from './mapping/topic-mapping.ts';
import { NodeSessions } from './session/node-sessions.ts';
import { mqttSettingsOf } from './settings.ts';

export async function startMqtt(parts: ServiceParts): Promise<ProtocolService> {
  const { context, broker, metadata } = parts;
  const settings = mqttSettingsOf(parts.values);
  const retained = await parts.retained.load();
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
