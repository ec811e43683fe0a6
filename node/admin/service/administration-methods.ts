/** The methods of the admin service for users, logins, virtual hosts, parameters, features and definitions. */

import { sortedJson } from '../../../proto/amqp091/plain-table.ts';
import { AdminRefusal } from '../../base/admin-refusal.ts';
import { attemptRows } from '../access/login-operations.ts';
import { type Fields, flagOf } from '../admin-codec.ts';
import type { ImportOptions } from '../definitions/definition-operations.ts';
import { changeLine } from '../definitions/preview.ts';
import { change, list, type Named, question, type Texts, tableOf } from '../method-kinds.ts';
import type { AdminMethod } from '../operations.ts';
import type { GlobalParameter } from '../parameters/stored-parameters.ts';
import { allLines, summaryLines } from '../previews/lines.ts';
import type { NewVhost } from '../vhosts/vhost-operations.ts';

/** Maximum number of lines in the reply to a dry run. The reply is one gRPC message, whose size is limited. */
const PREVIEW_LINES_MAX = 1000;
const ATTEMPT_COLUMNS = ['protocol', 'auth_attempts', 'auth_attempts_failed', 'auth_attempts_succeeded'];
const DEPRECATED_COLUMNS = ['name', 'deprecation_phase', 'desc', 'doc_url', 'provided_by'];

export const administrationMethods: Readonly<Record<string, AdminMethod>> = {
  AddUser: change(({ users }, { name, password, passwordHash }: Texts<'name' | 'password' | 'passwordHash'>) =>
    users.add(name, { password, passwordHash: passwordHash || null }),
  ),
  ChangePassword: change(({ users }, { name, password }: Texts<'name' | 'password'>) =>
    users.changePassword(name, password),
  ),
  HashPassword: question(async ({ users }, { password }: Texts<'password'>) => ({
    passwordHash: await users.hashPassword(password),
  })),
  SetUserTags: change(({ users }, { name, tags }: Named & { tags: string[] }) => users.setTags(name, tags)),

  RevokeLogin: change(({ logins }, { name }: Named) => logins.revoke(name)),
  TrackLoginAttempts: change(({ logins }, { bySource }: { bySource: boolean }) => logins.trackSources(bySource)),
  ListLoginAttempts: list(({ logins }, { bySource }: { bySource: boolean }) => {
    const columns = bySource ? ['remote_address', 'username', ...ATTEMPT_COLUMNS] : ATTEMPT_COLUMNS;
    return tableOf(columns, attemptRows(logins.attempts(), bySource ? 'source' : 'protocol'));
  }),

  AddVhost: change(({ vhosts }, vhost: NewVhost) =>
    vhosts.add({ ...vhost, defaultQueueType: vhost.defaultQueueType || null }),
  ),
  UpdateVhost: change(({ vhosts }, { name, tags, ...changes }: Named & { tags?: string }) => {
    const parsed = tags?.split(',').map((tag) => tag.trim());
    return vhosts.update(
      name,
      parsed === undefined ? changes : { ...changes, tags: parsed.filter((tag) => tag !== '') },
    );
  }),
  SetTracing: change(({ vhosts }, { vhost, isTracing }: { vhost: string; isTracing: boolean }) =>
    vhosts.setTracing(vhost, isTracing),
  ),

  ListParameters: list(({ parameters }, { vhost }: Texts<'vhost'>) =>
    tableOf(['component', 'name', 'value'], parameters.list(vhost).map(withJsonValue)),
  ),
  ListGlobalParameters: list(({ parameters }) =>
    tableOf(['name', 'value'], parameters.listGlobal().map(withJsonValue)),
  ),
  ListDeprecatedFeatures: list(({ features }, { columns, onlyUsed }: { columns: string[]; onlyUsed: boolean }) => {
    const unknown = columns.filter((column) => !DEPRECATED_COLUMNS.includes(column));
    if (unknown.length > 0) throw new AdminRefusal('bad-columns', `Info key(s) ${unknown.join(',')} are not supported`);
    const rows = features.deprecated(onlyUsed ? 'used' : 'all');
    return tableOf(columns.length === 0 ? ['name', 'deprecation_phase'] : columns, rows);
  }),

  ExportDefinitions: { kind: 'export', handle: ({ definitions }) => definitions.export() },
  ImportDefinitions: {
    kind: 'import',
    handle: async ({ definitions }, json, firstPart) => {
      const warnings: string[] = [];
      const onWarning = (text: string): void => void warnings.push(text);
      const skipped = await definitions.import(json, {
        ...importOptionsOf(firstPart),
        onWarning,
        onRenamed: onWarning,
      });
      return { notes: skipped ?? [], isUnchanged: skipped === null, warnings: warnings.slice(0, PREVIEW_LINES_MAX) };
    },
  },
  PreviewDefinitions: {
    kind: 'import',
    handle: async ({ definitions }, json, firstPart) => {
      const preview = await definitions.preview(json, importOptionsOf(firstPart));
      const { changes, skipped, warnings = [], policies, permissions } = preview;
      return {
        changes: changes.slice(0, PREVIEW_LINES_MAX).map(changeLine),
        notes: skipped.slice(0, PREVIEW_LINES_MAX),
        changeCount: changes.length,
        effects: [
          ...(policies === undefined ? [] : summaryLines(policies)),
          ...(permissions === undefined ? [] : allLines(permissions).slice(0, PREVIEW_LINES_MAX)),
          ...warnings.slice(0, PREVIEW_LINES_MAX).map((text) => `Warning: ${text}`),
        ],
      };
    },
  },
};

function withJsonValue(parameter: GlobalParameter): Readonly<Record<string, string>> {
  return { ...parameter, value: sortedJson(parameter.value) };
}

function importOptionsOf(part: Fields): ImportOptions {
  return {
    user: null,
    skipsUnsupported: flagOf(part, 'skipUnsupported'),
    skipsUnchanged: flagOf(part, 'skipIfUnchanged'),
  };
}
