/** The methods of the admin service for parameters, features, password hashes, vhost metadata and imports. */

import { sortedJson } from '../../proto/amqp091/plain-table.ts';
import { AdminRefusal } from '../base/admin-refusal.ts';
import { type Fields, flagOf, textOf, textsOf } from './admin-codec.ts';
import type { AdminMethod } from './admin-service.ts';
import type { ImportOptions } from './definitions/definition-operations.ts';
import type { DefinitionChange } from './definitions/preview.ts';
import { action } from './method-kinds.ts';
import type { Table } from './operations.ts';
import type { GlobalParameter, ParameterKey } from './parameters/stored-parameters.ts';
import { summaryLines } from './previews/previewable-methods.ts';
import type { VhostChanges } from './vhost-operations.ts';

/** Maximum number of lines in the reply to a dry run. The reply is one gRPC message, whose size is limited. */
const PREVIEW_LINES_MAX = 1000;
const DEPRECATED_COLUMNS = ['name', 'deprecation_phase', 'desc', 'doc_url', 'provided_by'];

export const administrationMethods: Readonly<Record<string, AdminMethod>> = {
  ClearPassword: action(({ users }, request) => users.clearPassword(textOf(request, 'name'))),
  HashPassword: {
    kind: 'unary',
    isChange: false,
    handle: ({ users }, request) => ({ passwordHash: users.hashPassword(textOf(request, 'password')) }),
  },
  UpdateVhost: action(({ vhosts }, request) => vhosts.update(textOf(request, 'name'), vhostChanges(request))),

  SetParameter: action(({ parameters }, request) => parameters.set(keyOf(request), textOf(request, 'valueJson'))),
  ClearParameter: action(({ parameters }, request) => parameters.clear(keyOf(request))),
  ListParameters: {
    kind: 'table',
    handle: ({ parameters }, request) =>
      tableOf(['component', 'name', 'value'], parameters.list(textOf(request, 'vhost')).map(withJsonValue)),
  },
  SetGlobalParameter: action(({ parameters }, request) =>
    parameters.setGlobal(textOf(request, 'name'), textOf(request, 'valueJson')),
  ),
  ClearGlobalParameter: action(({ parameters }, request) => parameters.clearGlobal(textOf(request, 'name'))),
  ListGlobalParameters: {
    kind: 'table',
    handle: ({ parameters }) => tableOf(['name', 'value'], parameters.listGlobal().map(withJsonValue)),
  },

  ListDeprecatedFeatures: {
    kind: 'table',
    handle: ({ features }, request) => {
      const columns = textsOf(request, 'columns');
      const unknown = columns.filter((column) => !DEPRECATED_COLUMNS.includes(column));
      if (unknown.length > 0)
        throw new AdminRefusal('bad-columns', `Info key(s) ${unknown.join(',')} are not supported`);
      const rows = features.deprecated(flagOf(request, 'onlyUsed') ? 'used' : 'all');
      return tableOf(columns.length === 0 ? ['name', 'deprecation_phase'] : columns, rows);
    },
  },

  ImportDefinitions: {
    kind: 'import',
    handle: async ({ definitions }, json, firstPart) => {
      const skipped = await definitions.import(json, importOptionsOf(firstPart));
      return { notes: skipped ?? [], isUnchanged: skipped === null };
    },
  },
  PreviewDefinitions: {
    kind: 'import',
    handle: async ({ definitions }, json, firstPart) => {
      const { changes, skipped, policies } = await definitions.preview(json, importOptionsOf(firstPart));
      return {
        changes: changes.slice(0, PREVIEW_LINES_MAX).map(lineOf),
        notes: skipped.slice(0, PREVIEW_LINES_MAX),
        changeCount: changes.length,
        effects: policies === undefined ? [] : summaryLines(policies),
      };
    },
  },
};

function keyOf(request: Fields): ParameterKey {
  return { component: textOf(request, 'component'), vhost: textOf(request, 'vhost'), name: textOf(request, 'name') };
}

function vhostChanges(request: Fields): VhostChanges {
  const tags = textOf(request, 'tags')
    .split(',')
    .map((tag) => tag.trim());
  return {
    ...(Object.hasOwn(request, 'description') ? { description: textOf(request, 'description') } : {}),
    ...(Object.hasOwn(request, 'tags') ? { tags: tags.filter((tag) => tag !== '') } : {}),
    ...(Object.hasOwn(request, 'defaultQueueType') ? { defaultQueueType: textOf(request, 'defaultQueueType') } : {}),
  };
}

function withJsonValue(parameter: GlobalParameter): Readonly<Record<string, string>> {
  return { ...parameter, value: sortedJson(parameter.value) };
}

function tableOf(columns: readonly string[], rows: readonly Readonly<Record<string, string>>[]): Table {
  return { columns, rows: rows.map((row) => columns.map((column) => row[column] ?? null)), notes: [] };
}

function lineOf({ action, kind, name, vhost, fields }: DefinitionChange): string {
  const place = vhost === null ? '' : ` in vhost ${JSON.stringify(vhost)}`;
  return `${action} ${kind} ${JSON.stringify(name)}${place}${fields.length === 0 ? '' : `: ${fields.join(', ')}`}`;
}

function importOptionsOf(part: Fields): ImportOptions {
  return { skipsUnsupported: flagOf(part, 'skipUnsupported'), skipsUnchanged: flagOf(part, 'skipIfUnchanged') };
}
