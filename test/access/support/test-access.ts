/** Access control with any settings, over tables that the test fills. */

import type { MetadataView } from '../../../cluster/metadata-client.ts';
import { AnswerCache } from '../../../node/access/answer-cache.ts';
import { BackendRegistry } from '../../../node/access/backends/registry.ts';
import { InternalPermissions } from '../../../node/access/internal-permissions.ts';
import { LoginServers } from '../../../node/access/login-servers.ts';
import { NodeAccess } from '../../../node/access/node-access.ts';
import { Layer } from '../../../node/config/setting.ts';
import type { AuthBackend } from '../../../node/plugin-api/index.ts';
import { builtInPlugins } from '../../../node/wiring/built-in-plugins.ts';
import { parseClassicConfig, resolveConfig } from '../../support/config.ts';

export interface TestAccess {
  readonly access: NodeAccess;
  readonly answers: AnswerCache;
  readonly clock: { nowMs: number };
  /** The lines of the log, including the warnings of the node. */
  readonly notes: string[];
}

/**
 * @param settings keys and values of rabbitmq.conf
 * @param added the backends of third parties
 */
export async function openTestAccess(
  view: MetadataView,
  settings: Readonly<Record<string, string>> = {},
  stopped: AbortSignal = new AbortController().signal,
  added: Readonly<Record<string, AuthBackend>> = {},
): Promise<TestAccess> {
  const entries = Object.entries(settings).map(([key, text]) => ({ key, text, layer: Layer.set, origin: '--set' }));
  const time = { nowMs: 1_800_000_000_000 };
  const clock = { monotonicMs: () => time.nowMs, wallMs: () => time.nowMs };
  const notes: string[] = [];
  const onNote = (note: string): void => void notes.push(note);
  const onRightsChanged = (): void => {};
  const config = resolveConfig(entries);
  const answers = new AnswerCache(clock, config.values.authCacheTtlMs, onRightsChanged);
  const permissions = new InternalPermissions(view, onNote);
  const backends = new BackendRegistry(builtInPlugins);
  for (const [name, backend] of Object.entries(added)) backends.add(name, backend);
  const access = await NodeAccess.create({
    config,
    view,
    permissions,
    answers,
    servers: new LoginServers(clock, { raise: (_name, text) => onNote(text), clear: () => {} }),
    clock,
    stopped,
    onNote,
    onRightsChanged,
    backends,
  });
  return { access, answers, clock: time, notes };
}

/** Returns the settings that the text of an advanced.config stands for. */
export function classicSettings(content: string): Record<string, string> {
  const { entries, problems } = parseClassicConfig(content, 'advanced.config');
  if (problems.length > 0) throw new Error(JSON.stringify(problems));
  return Object.fromEntries(entries.map(({ key, text }) => [key, text]));
}
