/** The fuzz targets of all parsers, ordered by layer: wire, storage, metadata, configuration, admin. */

import { amqp10Mapping, amqp10Messages } from '../../plugins/amqp10/fuzz/messages.ts';
import { sqlFilters, storedMessages } from '../../plugins/amqp10/fuzz/streams.ts';
import type { Target } from '../core/target.ts';
import { adminRequests } from './admin.ts';
import { argumentTables } from './arguments.ts';
import { backupFiles, backupPayloads } from './backup.ts';
import { certificates, revocationLists } from './certificates.ts';
import { classic, commandLines, conf, settings } from './config.ts';
import { definitions } from './definitions.ts';
import { mailTexts } from './email.ts';
import { entries } from './entries.ts';
import { frames, largeFrames } from './frames.ts';
import { consumeTokens } from './http-consume.ts';
import { httpBodies, httpForms, httpUrls } from './http-publish.ts';
import { influxLines } from './influxdb.ts';
import { jmsSelectors } from './jms.ts';
import { levelBlocks, levelFiles } from './level-files.ts';
import { levelTables } from './level-tables.ts';
import { linkInput } from './links.ts';
import { authorizations, sessionCookies, tokenClaims, webSocketRequests } from './logins.ts';
import { apiBodies, apiLists, apiProperties, apiUploads } from './management.ts';
import { messageRows } from './message-rows.ts';
import { commands, snapshots } from './metadata.ts';
import { methods } from './methods.ts';
import { mqttMapping, mqttPackets } from './mqtt.ts';
import { ofPlugins } from './of-plugins.ts';
import { patterns, topics } from './patterns.ts';
import { bulkSockets, linkMessages, peerStreams, pieceFrames, relayFrames } from './peer.ts';
import { properties } from './properties.ts';
import { proxyHeaders } from './proxy-headers.ts';
import { queueRequests } from './queue-frames.ts';
import { replicaReports, replicationFrames } from './replication.ts';
import { segments } from './segments.ts';
import { standbyBlocks } from './standby.ts';
import { numbers, pages, queueStates, raftRows } from './storage.ts';
import { tables } from './tables.ts';

export const targets: readonly Target[] = [
  frames,
  largeFrames,
  methods,
  tables,
  properties,
  linkInput,
  mqttPackets,
  mqttMapping,
  amqp10Messages,
  amqp10Mapping,
  storedMessages,
  sqlFilters,
  jmsSelectors,
  ...ofPlugins.flatMap(({ parsers }) => parsers),
  webSocketRequests,
  httpUrls,
  httpForms,
  httpBodies,
  mailTexts,
  influxLines,
  entries,
  numbers,
  queueStates,
  pages,
  messageRows,
  raftRows,
  levelFiles,
  levelBlocks,
  levelTables,
  segments,
  commands,
  snapshots,
  definitions,
  backupFiles,
  backupPayloads,
  standbyBlocks,
  certificates,
  revocationLists,
  proxyHeaders,
  consumeTokens,
  authorizations,
  sessionCookies,
  tokenClaims,
  apiBodies,
  apiProperties,
  apiUploads,
  apiLists,
  conf,
  settings,
  classic,
  commandLines,
  patterns,
  topics,
  argumentTables,
  adminRequests,
  linkMessages,
  peerStreams,
  bulkSockets,
  pieceFrames,
  relayFrames,
  queueRequests,
  replicationFrames,
  replicaReports,
];
