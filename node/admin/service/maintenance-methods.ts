/** The methods of the admin service for maintenance and diagnostics. */
import { garbageCollector } from '../../base/garbage-collector.ts';
import { change, type InVhost, type Named, question, type Texts } from '../method-kinds.ts';
import type { AdminMethod } from '../operations.ts';

/** Maximum number of queues named in a reply. The reply is one gRPC message, whose size is limited. */
const QUEUES_NAMED_MAX = 1000;

type Limit = { readonly value: string; readonly isRelative: boolean };
type Switch = { readonly isOn: boolean };

export const maintenanceMethods: Readonly<Record<string, AdminMethod>> = {
  SetMemoryLimit: change(async ({ maintenance }, { value, isRelative }: Limit) =>
    (await maintenance()).setMemoryLimit(value, isRelative),
  ),
  SetDiskLimit: change(async ({ maintenance }, { value, isRelative }: Limit) =>
    (await maintenance()).setDiskLimit(value, isRelative),
  ),
  SetDiskMonitoring: change(async ({ maintenance }, { isOn }: Switch) => (await maintenance()).setDiskMonitoring(isOn)),
  SetListening: change(async ({ maintenance }, { isOn }: Switch) => (await maintenance()).setListening(isOn)),
  SetMaintenanceMode: change(async ({ maintenance }, { isOn }: Switch) =>
    (await maintenance()).setMaintenanceMode(isOn),
  ),
  StartScrub: change(async ({ maintenance }) => (await maintenance()).startScrub()),
  ScrubStatus: question(async ({ maintenance }) => (await maintenance()).scrubStatus()),
  CollectGarbage: change(() => garbageCollector().collectAll()),
  ResetStatistics: change(async ({ statistics }, { name }: Named) => ({
    names: (await statistics.reset(name || null)).silentNodes,
  })),

  CheckPassword: question(async ({ diagnostics }, { name, password }: Texts<'name' | 'password'>) => {
    const reason = await (await diagnostics()).checkPassword(name, password);
    return { isAccepted: reason === null, reason };
  }),
  CriticalQueues: question(async ({ diagnostics }, { name }: Named) => ({
    queues: (await (await diagnostics()).criticalQueues(name)).slice(0, QUEUES_NAMED_MAX),
  })),
  MatchingPolicies: question(
    async ({ diagnostics }, { vhost, name, isExchange }: InVhost & { isExchange: boolean }) => ({
      names: (await diagnostics()).matchingPolicies(vhost, name, isExchange).map((policy) => policy.name),
    }),
  ),
  MetadataStoreStatus: question(async ({ diagnostics }) => (await diagnostics()).metadataStore()),
  DiscoverPeers: question(async ({ diagnostics }) => ({ names: await (await diagnostics()).discoverPeers() })),
  MemoryBreakdown: question(async ({ statistics, node }) => {
    const parts = Object.entries((await statistics.memory(node.name)) ?? {}).map(([name, bytes]) => ({ name, bytes }));
    return { parts: parts.filter(({ bytes }) => typeof bytes === 'number') };
  }),
  DescribeHost: question(async () => (await import('../maintenance/host-facts.ts')).hostFacts()),
  ResolveHost: question(async (_operations, { name, isIpv6 }: Named & { isIpv6: boolean }) => ({
    names: await (await import('../maintenance/host-facts.ts')).resolveHost(name, isIpv6),
  })),
};
