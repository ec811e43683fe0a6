/** Routes that export and import definitions, for the whole cluster or for one virtual host. */

import { setImmediate as nextTurn } from 'node:timers/promises';
import type { BrokerOperations } from '../../../../admin/operations.ts';
import type { ImportPreview } from '../../../../admin/previews/preview.ts';
import { jsonPieces } from '../../../../http/json-output.ts';
import { type Answer, type ApiRequest, badRequest, NO_CONTENT, type Route } from '../../../../http/route.ts';
import { checkVhostExists } from '../../objects/requests.ts';
import { route } from '../../route.ts';
import { managementSettings } from '../../settings.ts';

const FILE_NAME_CHARS_MAX = 200;
const VHOST_SECTIONS = [
  'parameters',
  'policies',
  'queues',
  'exchanges',
  'bindings',
  'message_groups',
  'link_queue_names',
];
const CLUSTER_SECTIONS = [
  'users',
  'vhosts',
  'permissions',
  'topic_permissions',
  'global_parameters',
  ...VHOST_SECTIONS,
];

export const definitionRoutes: readonly Route[] = [
  ...routesAt('/api/definitions', 'the cluster', CLUSTER_SECTIONS),
  ...routesAt('/api/definitions/:vhost', 'a virtual host', VHOST_SECTIONS),
  ...routesAt('/api/all-configuration', 'the cluster (an alias of /api/definitions)', CLUSTER_SECTIONS),
];

function routesAt(path: string, scope: string, sections: readonly string[]): readonly Route[] {
  const common = { takesAnyVhost: true, takesVhostHeader: true };
  return [
    route('GET', path, 'administrator', {
      ...common,
      summary: `Exports the definitions of ${scope}.`,
      query: { download: 'A file name. Browsers then save the response as a file.' },
      handle: exportDefinitions,
    }),
    route('POST', path, 'administrator', {
      ...common,
      summary: `Imports definitions into ${scope}, from JSON or from the field "file" of a multipart form.`,
      query: {
        dry_run: 'true returns the changes without applying them.',
        skip_unsupported: 'true skips exchanges and queues of unsupported types.',
      },
      body: Object.fromEntries(sections.map((name) => [name, { type: 'array', text: 'Objects as in an export.' }])),
      takesAnyBody: true,
      handle: importDefinitions,
    }),
  ];
}

function exportDefinitions(
  { params: { vhost }, query }: ApiRequest,
  { definitions, records }: BrokerOperations,
): Answer {
  if (vhost !== undefined && records.get('vhosts', vhost) === null) throw badRequest('vhost_not_found');
  const answer = jsonText(onePerTurn(definitions.export({ vhost })));
  const download = query.get('download');
  if (download === null) return answer;
  const fileName = download.slice(0, FILE_NAME_CHARS_MAX).replace(/[^\w.@-]/g, '_') || 'definitions.json';
  return { ...answer, headers: { 'content-disposition': `attachment; filename="${fileName}"` } };
}

async function importDefinitions(
  request: ApiRequest,
  { definitions, node, records }: BrokerOperations,
): Promise<Answer> {
  const { vhost } = request.params;
  if (vhost !== undefined) checkVhostExists(records, vhost);
  const isDryRun = queryFlag(request, 'dry_run');
  const options = { vhost, skipsUnsupported: queryFlag(request, 'skip_unsupported'), user: request.user };
  const { uploadedText } = await import('./upload.ts');
  const text = await uploadedText(request, node.config.read(managementSettings).needsJsonExtension);
  if (isDryRun) return jsonText(previewPieces(await definitions.preview(text, options)));
  const headers: Record<string, string> = {};
  const onRenamed = (_sentence: string, name: string): void => {
    headers['x-cluster-name'] = encodeURI(name.toWellFormed());
  };
  const { length } = (await definitions.import(text, { ...options, onRenamed })) ?? [];
  if (length > 0) headers['x-skipped-items'] = String(length);
  return { ...NO_CONTENT, headers };
}

/** Reads a boolean parameter. Refuses a mistyped value, which could otherwise turn a dry run into a real import. */
function queryFlag({ query }: ApiRequest, name: string): boolean {
  const value = query.get(name) ?? 'false';
  if (value !== 'true' && value !== 'false') throw badRequest(`${name}: expected true or false`);
  return value === 'true';
}

function jsonText(pieces: AsyncIterable<string>): Answer {
  return { status: 200, body: { type: 'text', contentType: 'application/json', pieces } };
}

async function* onePerTurn(pieces: Iterable<string>): AsyncGenerator<string> {
  for (const piece of pieces) {
    if (piece !== '') yield piece;
    await nextTurn();
  }
}

async function* previewPieces({ changes, skipped, ...optional }: ImportPreview): AsyncGenerator<string> {
  yield '{"changes":';
  yield* jsonPieces(changes);
  yield ',"skipped":';
  yield* jsonPieces(skipped);
  for (const [name, value] of Object.entries(optional)) yield `,"${name}":${JSON.stringify(value)}`;
  yield '}';
}
