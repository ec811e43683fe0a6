/**
 * Combines the configuration of a node from files, environment, `--set` and flags. Later sources override
 * earlier ones. Each setting is checked against its single declaration.
 *
 * In: texts. Out: typed values and warnings (one per key without effect), or a ConfigError that contains
 * every mistake with its place. Reads no files itself: see `node/config/load-config.ts`.
 */

import { httpConsumeSettings } from '../plugins/http-consume/settings.ts';
import { httpPublishSettings } from '../plugins/http-publish/settings.ts';
import { managementSettings } from '../plugins/management/settings.ts';
import { mqttSettings } from '../plugins/mqtt/settings.ts';
import { telemetrySettings } from '../plugins/opentelemetry/settings.ts';
import { prometheusSettings } from '../plugins/prometheus/settings.ts';
import { stompSettings } from '../plugins/stomp/settings.ts';
import { nearest } from './did-you-mean.ts';
import { knownKeys, reasonForIgnoring } from './known-keys.ts';
import { type Entry, type Environment, Layer, type Problem, type Setting } from './setting.ts';
import { authSettings } from './settings/auth.ts';
import { clusterSettings, partitionHandlingNotes } from './settings/cluster.ts';
import { definitionSettings } from './settings/definitions.ts';
import { eventSettings } from './settings/events.ts';
import { limitSettings } from './settings/limits.ts';
import { logSettings } from './settings/log.ts';
import { networkSettings } from './settings/network.ts';
import { nodeSettings } from './settings/node.ts';
import { statisticsSettings } from './settings/statistics.ts';
import { tlsSettings } from './settings/tls.ts';
import { userSettings } from './settings/users.ts';
import { vhostDefaultSettings } from './settings/vhost-defaults.ts';
import { substitute } from './substitution.ts';
import { usableEntries } from './unusable-values.ts';

/** All settings. */
export const settings = {
  ...networkSettings,
  ...tlsSettings,
  ...mqttSettings,
  ...stompSettings,
  ...httpPublishSettings,
  ...clusterSettings,
  ...userSettings,
  ...vhostDefaultSettings,
  ...authSettings,
  ...definitionSettings,
  ...limitSettings,
  ...managementSettings,
  ...httpConsumeSettings,
  ...prometheusSettings,
  ...telemetrySettings,
  ...nodeSettings,
  ...logSettings,
  ...statisticsSettings,
  ...eventSettings,
};

type ValueOf<S> = S extends Setting<infer T> ? T : never;

export type SettingName = keyof typeof settings;
/** The values of all settings, by name. */
export type NodeConfig = { readonly [K in SettingName]: ValueOf<(typeof settings)[K]> };

export interface ResolvedConfig {
  readonly values: NodeConfig;
  /** Settings that were set in any of the sources. */
  readonly isSet: ReadonlySet<SettingName>;
  /** Warnings for the log, one line each. */
  readonly warnings: readonly string[];
}

/** Contains all mistakes, so that the user can correct them at once. */
export class ConfigError extends Error {
  readonly problems: readonly Problem[];

  constructor(problems: readonly Problem[]) {
    const lines = problems.map((problem) => `  ${problem.origin}: ${problem.text}`);
    const count = problems.length === 1 ? '1 mistake' : `${problems.length} mistakes`;
    super(`the configuration has ${count}:\n${lines.join('\n')}`);
    this.name = 'ConfigError';
    this.problems = problems;
  }
}

/** @throws ConfigError with every mistake, including those found while reading the files. */
export function resolveConfig(
  entries: readonly Entry[],
  problemsSoFar: readonly Problem[] = [],
  warningsSoFar: readonly string[] = [],
  environment: Environment = {},
): ResolvedConfig {
  const problems = [...problemsSoFar];
  const warnings = [...warningsSoFar];
  const byLayer = [...entries].sort((a, b) => a.layer - b.layer);
  const declared = Object.values(settings);
  const ordered = usableEntries(substitute(byLayer, environment, declared, { problems, warnings }), declared, warnings);
  const values: Record<string, unknown> = {};
  const isSet = new Set<SettingName>();
  const used = new Set<Entry>();
  for (const name of settingNames()) {
    const setting = settings[name];
    const own = ordered.filter((entry) => setting.matches(entry.key));
    for (const entry of own) used.add(entry);
    if (own.length > 0) isSet.add(name);
    values[name] = setting.resolve(own, problems);
  }
  for (const entry of ordered) {
    if (!used.has(entry)) judgeUnused(entry, problems, warnings);
  }
  if (problems.length > 0) throw new ConfigError(problems);
  if (values['isGuestRemote'] === true && !isSet.has('loopbackUsers')) values['loopbackUsers'] = [];
  // The object is built from the declarations, so each value has the type of its setting.
  const config = values as unknown as NodeConfig;
  if (isSet.has('clusterPartitionHandling')) {
    const { clusterPartitionHandling: handling } = config;
    warnings.push(`cluster_partition_handling = ${handling}: ${partitionHandlingNotes[handling]}`);
  }
  return { values: config, isSet, warnings };
}

export function settingNames(): readonly SettingName[] {
  return Object.keys(settings) as SettingName[]; // keys of a constant object
}

/** Reports a key that no setting uses: a warning if RabbitMQ knows it, else a mistake. */
function judgeUnused(entry: Entry, problems: Problem[], warnings: string[]): void {
  const reason = reasonForIgnoring(entry.key) ?? (entry.isOptional ? 'Warren has no such setting' : null);
  if (reason !== null) {
    warnings.push(`${entry.origin}: ${entry.key} has no effect: ${reason}`);
    return;
  }
  const suggestion = nearest(entry.key, candidateKeys());
  const hint = suggestion === null ? '' : `; did you mean ${suggestion}?`;
  problems.push({
    origin: entry.origin,
    text: `${entry.key}: no such key, expected one that RabbitMQ 3.13 or Warren knows${hint}`,
  });
}

function* candidateKeys(): Generator<string> {
  for (const name of settingNames()) {
    const setting = settings[name];
    yield setting.key.replace(/\.\*$/, '');
    if (setting.key === 'listeners.tcp.*') yield 'listeners.tcp.default';
    if (setting.key === 'listeners.ssl.*') yield 'listeners.ssl.default';
    if (setting.key === 'vm_memory_high_watermark.*') yield 'vm_memory_high_watermark.relative';
    if (setting.key === 'disk_free_limit.*') yield 'disk_free_limit.absolute';
    yield* setting.aliases;
  }
  for (const group of knownKeys) {
    for (const pattern of group.patterns) if (!pattern.includes('*')) yield pattern;
  }
}

/** Parses the `key=value` of `--set`. Returns null if it has another form. */
export function entryOfSet(argument: string): Entry | null {
  const equals = argument.indexOf('=');
  if (equals < 1) return null;
  return {
    key: argument.slice(0, equals).trim(),
    text: argument.slice(equals + 1).trim(),
    layer: Layer.set,
    origin: '--set',
  };
}

/** Reads the environment variables of RabbitMQ's Docker image. Empty ones are ignored. */
export function entriesOfEnvironment(environment: Environment): readonly Entry[] {
  const entries: Entry[] = [];
  for (const name of settingNames()) {
    const setting = settings[name];
    const variable = setting.environment;
    const value = variable === null ? undefined : environment[variable];
    if (variable === null || value === undefined || value === '') continue;
    const isListener = setting.key === 'listeners.tcp.*';
    const key = keyOfVariable(setting.key, value);
    const text = isListener ? withAddress(value, environment['RABBITMQ_NODE_IP_ADDRESS']) : value;
    entries.push({ key, text, layer: Layer.environment, origin: variable });
  }
  const address = environment['RABBITMQ_NODE_IP_ADDRESS'];
  if (address !== undefined && address !== '' && !environment['RABBITMQ_NODE_PORT']) {
    const text = withAddress('5672', address);
    entries.push({
      key: 'listeners.tcp.default',
      text,
      layer: Layer.environment,
      origin: 'RABBITMQ_NODE_IP_ADDRESS',
    });
  }
  return entries;
}

/**
 * Returns the key that a variable sets. For a limit, the form of the value decides: a share (`0.4`, `40%`) or
 * a size.
 */
function keyOfVariable(key: string, value: string): string {
  if (key === 'listeners.tcp.*') return 'listeners.tcp.default';
  const isShare = /^[01](\.\d+)?$|%$/.test(value);
  return key.replace(/\.\*$/, isShare ? '.relative' : '.absolute');
}

function withAddress(portText: string, address: string | undefined): string {
  if (address === undefined || address === '' || address === 'auto') return portText;
  return address.includes(':') ? `[${address}]:${portText}` : `${address}:${portText}`;
}
