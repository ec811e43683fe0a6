/**
 * Maps each method of admin.proto to a call of `AdminOperations`. This file handles decoded messages only;
 * `admin-server.ts` handles gRPC.
 * The other methods of admin.proto belong to plugins.
 */

import { parseExactJson } from '../../../proto/base/text/json.ts';
import { AdminRefusal, APP_MUST_RUN } from '../../base/admin-refusal.ts';
import { rabbitmqVersion, warrenVersion } from '../../base/version.ts';
import { effectiveSettings } from '../../config/effective-settings.ts';
import { bytesOf, type Fields, flagOf, textField, textsOf } from '../admin-codec.ts';
import { declaredMethods } from '../declared/methods.ts';
import type { RouteQuestion } from '../explain/finding.ts';
import type { DrainRequest } from '../maintenance/drain-operations.ts';
import { change, type InVhost, list, type Named, question, type Texts } from '../method-kinds.ts';
import type { AdminMethod, AdminOperations } from '../operations.ts';
import { parseOperatorJson } from '../operator-json.ts';
import type { RebalanceRequest } from '../replicas/replica-operations.ts';
import type { QueueScope, TableKind } from '../table.ts';
import { withServedFigures } from '../tables/served-figures.ts';
import { type AdminAuth, tokenLifetimeMs } from './admin-auth.ts';
import { NotAdmitted } from './admin-failures.ts';
import { administrationMethods } from './administration-methods.ts';
import { logMethods } from './log-methods.ts';
import { maintenanceMethods } from './maintenance-methods.ts';
import { messageMethods } from './message-methods.ts';
import { pluginMethods } from './plugin-methods.ts';

/** The methods of the login are `open`: they can be called without a token. */
export type ServedMethod =
  | AdminMethod
  | { readonly kind: 'open'; handle(auth: AdminAuth, peer: string, request: Fields, isEncrypted: boolean): Fields };

type GrowMessage = Texts<'node' | 'vhostPattern' | 'queuePattern'> & { readonly isEven: boolean };

function table(kind: TableKind, owner: 'vhost' | 'user' = 'vhost'): AdminMethod {
  return list(({ objects, tables }, request) => {
    const name = textField(request, owner);
    const found = tables.list(kind, name, textsOf(request, 'columns'), scopeOf(request));
    const copy = kind === 'queues' || kind === 'consumers' ? objects.copiedVhosts.get(name) : undefined;
    return copy === undefined ? found : withServedFigures(found, copy);
  });
}

/** Reads the flags as rabbitmqctl does: local takes precedence, and online together with offline selects all. */
function scopeOf(request: Fields): QueueScope {
  if (flagOf(request, 'onlyLocal')) return 'local';
  const [isOnline, isOffline] = [flagOf(request, 'onlyOnline'), flagOf(request, 'onlyOffline')];
  if (isOnline === isOffline) return 'all';
  return isOnline ? 'online' : 'offline';
}

const restore: AdminMethod = {
  kind: 'upload',
  handle: async ({ backups, definitions }, parts, isCancelled, firstPart) =>
    (await backups()).restore(parts, definitions, isCancelled, {
      withAccess: firstPart['withAccess'] === true,
      isDryRun: firstPart['dryRun'] === true,
      vhost: textField(firstPart, 'vhost'),
      queue: textField(firstPart, 'queue'),
      toQueue: textField(firstPart, 'toQueue'),
    }),
};

export const adminMethods: Readonly<Record<string, ServedMethod>> = {
  Challenge: { kind: 'open', handle: challenge },
  Authenticate: { kind: 'open', handle: authenticate },

  Ping: question(({ process }) => ({
    nodeName: process.name,
    appState: process.appState === 'running' ? '' : process.appState,
  })),
  Version: question(() => ({ rabbitmqVersion, warrenVersion })),
  Status: question((operations) => ({ ...operations.node.status(), plugins: operations.process.plugins.enabled() })),
  ListSettings: list(({ node }) => ({
    columns: ['setting', 'value', 'source'],
    rows: effectiveSettings(node.config),
    notes: [],
  })),
  Stop: change(({ process }) => process.requestStop()),

  ...pluginMethods,
  ...logMethods,

  StopApp: change(({ process }) => process.stopApp()),
  StartApp: change(({ process }) => process.startApp()),
  Reset: change(({ process }) => process.reset()),
  ForceReset: change(({ process }) => process.forceReset()),
  JoinCluster: change(async ({ process }, { member, isRam }: { member: string; isRam: boolean }) => ({
    isChanged: await process.joinCluster(member, isRam ? 'ram' : 'disc'),
  })),
  ChangeClusterNodeType: change(async ({ process }, { isRam }: { isRam: boolean }) => ({
    isChanged: await process.changeType(isRam ? 'ram' : 'disc'),
  })),
  AcceptMembers: change(({ process }, { name }: Named) => process.acceptMembers(name)),
  ForceBoot: change(({ process }) => process.forceBoot()),
  ForgetClusterNodeOffline: change(async ({ process }, { name }: Named) => ({
    effects: await process.forgetOffline(name),
  })),
  PreviewForgetClusterNodeOffline: question(async ({ process }, { name }: Named) => ({
    effects: await process.forgetOffline(name, { isDryRun: true }),
  })),

  ClusterStatus: question(async ({ cluster }) => {
    const status = await cluster.status();
    return { ...status, members: status.members.map((member) => ({ ...member, isRam: member.kind === 'ram' })) };
  }),
  RunningNodes: question(({ cluster }) => ({ names: cluster.runningNodes() })),
  ClusterSize: question(({ cluster }) => cluster.size()),
  ForgetClusterNode: change(async ({ cluster }, { name }: Named) => ({ effects: await cluster.forget(name) })),
  PreviewForgetClusterNode: question(({ cluster }, { name }: Named) => ({ effects: cluster.previewForget(name) })),
  Drain: change(async ({ drain }, request: DrainRequest) => ({ whyNot: await drain.drain(request) })),
  PreviewDecommission: question(({ drain }) => drain.departure()),
  Decommission: change(async (operations) => {
    const hasLeft = operations.process.hasDeparture || (await operations.drain.prepareDeparture());
    if (hasLeft) await operations.process.depart();
    return { hasLeft };
  }),

  ListQueues: table('queues'),
  ListExchanges: table('exchanges'),
  ListBindings: table('bindings'),
  ListConnections: table('connections'),
  ListChannels: table('channels'),
  ListConsumers: table('consumers'),
  ListUsers: table('users'),
  ListVhosts: table('vhosts'),
  ListPermissions: table('permissions'),
  ListTopicPermissions: table('topic-permissions'),
  ListUserPermissions: table('user-permissions', 'user'),
  ListUserTopicPermissions: table('user-topic-permissions', 'user'),
  ListVhostLimits: table('vhost-limits'),
  ListUserLimits: table('user-limits', 'user'),
  ListFeatureFlags: table('feature-flags'),
  EnableFeatureFlag: change(({ features }, { name }: Named) => features.enable(name)),
  ListPolicies: table('policies'),
  ListOperatorPolicies: table('operator-policies'),

  CloseConnection: change(async ({ connections }, { connection, reason }: Texts<'connection' | 'reason'>) => ({
    isChanged: await connections.close(connection, reason),
  })),

  SyncQueue: change(({ replicas }, { vhost, name }: InVhost) => replicas.synchronise(vhost, name)),
  CancelSyncQueue: change(({ replicas }, { vhost, name }: InVhost) => ({
    isChanged: replicas.cancelSynchronisation(vhost, name),
  })),
  RecoverMessages: change(async ({ replicas }, { vhost, name }: InVhost) => ({
    count: await replicas.resolveDispute(vhost, name, true),
  })),
  DiscardMessages: change(async ({ replicas }, { vhost, name }: InVhost) => ({
    count: await replicas.resolveDispute(vhost, name, false),
  })),
  IsSynchronising: question(({ replicas }, { vhost, name }: InVhost) => ({
    isSynchronising: replicas.isSynchronising(vhost, name),
  })),
  Rebalance: change(({ replicas }, request: RebalanceRequest) => replicas.rebalance(request)),

  QuorumStatus: question(async ({ members }, { vhost, name }: InVhost) => ({
    members: await members.quorumStatus(vhost, name),
  })),
  AddMember: change(({ members }, { vhost, name, node }: InVhost & Texts<'node'>) => members.add(vhost, name, node)),
  Grow: change(async ({ members }, { node, isEven, ...patterns }: GrowMessage) => ({
    queues: await members.grow({ nodeName: node, strategy: isEven ? 'even' : 'all', ...patterns }),
  })),
  Shrink: change(async ({ members }, { node }: Texts<'node'>) => ({ queues: await members.shrink(node) })),

  Backup: {
    kind: 'download',
    handle: async ({ backups, objects }, request) =>
      (await backups()).backup(textField(request, 'vhost') || null, objects.survey()),
  },
  Restore: restore,
  RestoreSelection: restore,

  ...declaredMethods,
  ...messageMethods,
  ...maintenanceMethods,

  ExplainCluster: question(async ({ explain }) => (await explain()).cluster(null)),
  ExplainNode: question(async ({ explain }, { name }: Named) => (await explain()).node(name)),
  ExplainExchange: question(async ({ explain }, { vhost, name }: InVhost) =>
    (await explain()).exchange(vhost, name, null),
  ),
  ExplainQueue: question(async ({ explain }, { vhost, name, user }: InVhost & Texts<'user'>) =>
    (await explain()).queue(vhost, name, user || null, true),
  ),
  ExplainConnection: question(async ({ explain }, { name }: Named) => (await explain()).connection(name)),
  ExplainPolicy: question(async ({ explain }, { vhost, name }: InVhost) => (await explain()).policy(vhost, name)),
  ExplainRoute: question(async ({ explain }, { headers, queue, user, ...route }: Texts<keyof RouteQuestion>) =>
    (await explain()).route({ ...route, headers: headersOf(headers), queue: queue || null, user: user || null }),
  ),

  ...administrationMethods,
};

/** Returns a method of the core or of a plugin. If a plugin can't answer, the method refuses its call. */
export function methodOf(name: string, isTable: boolean, operations: AdminOperations): ServedMethod {
  const refuse = (): never => {
    if (operations.process.appState !== 'running') throw new AdminRefusal('app-stopped', APP_MUST_RUN);
    throw new AdminRefusal('unavailable', `no plugin of this node has the method ${name}`);
  };
  const ofPlugin = () => (operations.process.appState === 'running' ? operations.pluginMethods.get(name) : undefined);
  return adminMethods[name] ?? ofPlugin() ?? (isTable ? { kind: 'table', handle: refuse } : question(refuse));
}

/** @throws AdminRefusal invalid */
function headersOf(json: string): Readonly<Record<string, unknown>> {
  const headers = json === '' ? {} : parseOperatorJson(json, 'invalid', parseExactJson);
  if (typeof headers === 'object' && headers !== null && !Array.isArray(headers)) return { ...headers };
  throw new AdminRefusal('invalid', `headers: expected a JSON object, found ${json.slice(0, 60)}`);
}

function challenge(auth: AdminAuth, peer: string, request: Fields, isEncrypted: boolean): Fields {
  const clientNonce = bytesOf(request, 'clientNonce');
  const reply = auth.challenge(peer, clientNonce);
  if (reply === null) throw new NotAdmitted('expected a nonce of 32 bytes');
  // The server sends its proof first only over TLS or to 127.0.0.1. Other hosts must prove the cookie first, as nodes
  // do. Other loopback addresses count as other hosts, because a service mesh forwards connections from them.
  const isServerFirst = isEncrypted || /^(::ffff:)?127\.0\.0\.1:/.test(peer);
  return { ...reply, ...(isServerFirst ? auth.proofs(clientNonce, reply.serverNonce) : {}) };
}

function authenticate(auth: AdminAuth, peer: string, request: Fields): Fields {
  const clientNonce = bytesOf(request, 'clientNonce');
  const serverNonce = bytesOf(request, 'serverNonce');
  const token = auth.authenticate(peer, clientNonce, serverNonce, bytesOf(request, 'clientProof'));
  if (token === null)
    throw new NotAdmitted(
      'the cookies of client and node differ, or the challenge was used before or is over 30 s old',
    );
  return { token, lifetimeSeconds: tokenLifetimeMs / 1000, ...auth.proofs(clientNonce, serverNonce) };
}
