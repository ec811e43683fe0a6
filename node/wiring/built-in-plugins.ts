/** The plugins that ship with Warren, in the order of their start. No other file of the core imports one. */

import type { BuiltIn } from '../plugin-host/built-in.ts';
import { configOf } from '../plugin-host/built-in-settings.ts';
import { amqp10 } from '../plugins/amqp10/plugin.ts';
import { consistentHash } from '../plugins/consistent-hash/plugin.ts';
import { delayed } from '../plugins/delayed/plugin.ts';
import { email } from '../plugins/email/plugin.ts';
import { events } from '../plugins/events/plugin.ts';
import { federation, federationUpstream } from '../plugins/federation/plugin.ts';
import { httpAuth } from '../plugins/http-auth/plugin.ts';
import { httpConsume } from '../plugins/http-consume/plugin.ts';
import { httpPublish } from '../plugins/http-publish/plugin.ts';
import { influxdb } from '../plugins/influxdb/plugin.ts';
import { jmsTopic } from '../plugins/jms-topic/plugin.ts';
import { ldap } from '../plugins/ldap/plugin.ts';
import { localRandom } from '../plugins/local-random/plugin.ts';
import { management } from '../plugins/management/plugin.ts';
import { migration } from '../plugins/migration/plugin.ts';
import { modulusHash } from '../plugins/modulus-hash/plugin.ts';
import { mqtt } from '../plugins/mqtt/plugin.ts';
import { oauth2 } from '../plugins/oauth2/plugin.ts';
import { openTelemetry } from '../plugins/opentelemetry/plugin.ts';
import { pgsqlListen } from '../plugins/pgsql-listen/plugin.ts';
import { prometheus } from '../plugins/prometheus/plugin.ts';
import { random } from '../plugins/random/plugin.ts';
import { shovel } from '../plugins/shovel/plugin.ts';
import { standby } from '../plugins/standby/plugin.ts';
import { deduplication, lastValue, recentHistory } from '../plugins/stateful/plugin.ts';
import { stomp } from '../plugins/stomp/plugin.ts';
import { stream } from '../plugins/stream/plugin.ts';
import { tracing } from '../plugins/tracing/plugin.ts';

export const builtInPlugins: readonly BuiltIn[] = [
  consistentHash,
  delayed,
  modulusHash,
  random,
  localRandom,
  jmsTopic,
  deduplication,
  recentHistory,
  lastValue,
  federationUpstream,
  httpAuth,
  ldap,
  oauth2,
  openTelemetry,
  events,
  tracing,
  amqp10,
  mqtt,
  stomp,
  stream,
  httpPublish,
  management,
  prometheus,
  httpConsume,
  migration,
  standby,
  { ...email, isOptional: true },
  { ...pgsqlListen, isOptional: true },
  { ...influxdb, isOptional: true },
  { ...shovel, isOptional: true },
  { ...federation, isOptional: true },
];

export const pluginSettings = builtInPlugins.flatMap((plugin) => configOf(plugin) ?? []);
