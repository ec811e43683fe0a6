// All offenders (misbehaving clients) by name, in the order in which they run.
import { amqp10 } from './amqp10/offenders.mjs';
import { connecting } from './connecting.mjs';
import { consuming } from './consuming.mjs';
import { declaring } from './declaring.mjs';
import { httpConsuming } from './http-consuming.mjs';
import { httpPublish } from './http-publish.mjs';
import { management } from './management.mjs';
import { mqtt } from './mqtt/offenders.mjs';
import { publishing } from './publishing.mjs';
import { reading } from './reading.mjs';
import { shapes } from './shapes.mjs';
import { stomp } from './stomp/offenders.mjs';
import { webSocket } from './websocket.mjs';

/**
 * Maps each name to {what, settings (rabbitmq.conf keys for its broker), run(world), raisesAlarm, isMqtt,
 * needsOwnBroker}.
 */
export const offenders = {
  ...connecting,
  ...reading,
  ...publishing,
  ...consuming,
  ...declaring,
  ...shapes,
  ...amqp10,
  ...mqtt,
  ...stomp,
  ...httpConsuming,
  ...httpPublish,
  ...management,
  ...webSocket,
};
