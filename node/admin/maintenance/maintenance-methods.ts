/** The methods of the admin service for maintenance and diagnostics. */
import { garbageCollector } from '../../base/garbage-collector.ts';
import { flagOf, textOf } from '../admin-codec.ts';
import type { AdminMethod } from '../admin-service.ts';
import { action, change, question } from '../method-kinds.ts';

/** Maximum number of queues named in a reply. The reply is one gRPC message, whose size is limited. */
const QUEUES_NAMED_MAX = 1000;

export const maintenanceMethods: Readonly<Record<string, AdminMethod>> = {
  SetMemoryLimit: action(async ({ maintenance }, request) =>
    (await maintenance()).setMemoryLimit(textOf(request, 'value'), flagOf(request, 'isRelative')),
  ),
  SetDiskLimit: action(async ({ maintenance }, request) =>
    (await maintenance()).setDiskLimit(textOf(request, 'value'), flagOf(request, 'isRelative')),
  ),
  SetDiskMonitoring: action(async ({ maintenance }, request) =>
    (await maintenance()).setDiskMonitoring(flagOf(request, 'isOn')),
  ),
  SetListening: action(async ({ maintenance }, request) => (await maintenance()).setListening(flagOf(request, 'isOn'))),
  SetMaintenanceMode: action(async ({ maintenance }, request) =>
    (await maintenance()).setMaintenanceMode(flagOf(request, 'isOn')),
  ),
  AddSigningKey: action(async ({ maintenance }, request) =>
    (await maintenance()).addSigningKey(textOf(request, 'id'), textOf(request, 'pemOrJson')),
  ),
  StartScrub: change(async ({ maintenance }) => ({ ...(await maintenance()).startScrub() })),
  ScrubStatus: question(async ({ maintenance }) => ({ ...(await maintenance()).scrubStatus() })),
  CollectGarbage: action(async () => garbageCollector().collectAll()),
  ResetStatistics: change(async ({ statistics }, request) => ({
    names: (await statistics.reset(textOf(request, 'name') || null)).silentNodes,
  })),

  CheckPassword: question(async ({ diagnostics }, request) => {
    const reason = await (await diagnostics()).checkPassword(textOf(request, 'name'), textOf(request, 'password'));
    return { isAccepted: reason === null, reason: reason ?? '' };
  }),
  CriticalQueues: question(async ({ diagnostics }, request) => {
    const queues = await (await diagnostics()).criticalQueues(textOf(request, 'name'));
    return { queues: queues.slice(0, QUEUES_NAMED_MAX).map(({ vhost, name }) => ({ vhost, name })) };
  }),
  MatchingPolicies: question(async ({ diagnostics }, request) => {
    const [vhost, name] = [textOf(request, 'vhost'), textOf(request, 'name')];
    const policies = (await diagnostics()).matchingPolicies(vhost, name, flagOf(request, 'isExchange'));
    return { names: policies.map((policy) => policy.name) };
  }),
  MetadataStoreStatus: question(async ({ diagnostics }) => ({ ...(await diagnostics()).metadataStore() })),
  DiscoverPeers: question(async ({ diagnostics }) => ({ names: await (await diagnostics()).discoverPeers() })),
  MemoryBreakdown: question(async ({ statistics, node }) => {
    const parts = Object.entries((await statistics.memory(node.name)) ?? {}).map(([name, bytes]) => ({ name, bytes }));
    return { parts: parts.filter(({ bytes }) => typeof bytes === 'number') };
  }),
  DescribeHost: question(async () => (await import('./host-facts.ts')).hostFacts()),
  ResolveHost: question(async (_operations, request) => {
    const { resolveHost } = await import('./host-facts.ts');
    return { names: await resolveHost(textOf(request, 'name'), flagOf(request, 'isIpv6')) };
  }),
};
