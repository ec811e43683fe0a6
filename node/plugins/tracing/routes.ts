/**
 * `/api/traces` and `/api/trace-files`, as with RabbitMQ's tracing plugin. Trace files contain messages of any vhost, so
 * all routes are for administrators.
 */

import type { JsonObject } from '../../../proto/base/text/json.ts';
import { objectList } from '../../http/list-query.ts';
import { type Answer, type ApiRequest, CREATED, json, NO_CONTENT, notFound, type Route } from '../../http/route.ts';
import type { ClusterTraces } from './cluster-traces.ts';
import type { NodeTraces, TraceFile, TraceStatus } from './trace.ts';

interface TraceRoute extends Pick<Route, 'method' | 'path' | 'summary' | 'body'> {
  run(traces: NodeTraces, request: ApiRequest): Promise<Answer>;
}

const routes: readonly TraceRoute[] = [
  { method: 'GET', path: '/api/traces', summary: 'Lists the traces of a node.', run: listTraces },
  { method: 'GET', path: '/api/traces/:vhost', summary: 'Lists the traces of a virtual host.', run: listTraces },
  {
    method: 'GET',
    path: '/api/traces/:vhost/:name',
    summary: 'Returns one trace.',
    run: async (traces, { params }) => {
      const found = (await traces.list()).find(
        ({ vhost, name }) => vhost === params['vhost'] && name === params['name'],
      );
      if (found === undefined) throw notFound();
      return json(traceFields(found));
    },
  },
  {
    method: 'PUT',
    path: '/api/traces/:vhost/:name',
    summary: "Starts writing the messages of a node's clients to a file.",
    body: {
      format: { type: 'string', isRequired: true, text: '`text` or `json`.' },
      pattern: { type: 'string', isRequired: true, text: 'Topic pattern for `publish.EXCHANGE` and `deliver.QUEUE`.' },
      max_payload_bytes: { type: 'integer', text: 'Longer payloads are cut. Default and maximum: 1 MiB.' },
    },
    run: async (traces, { params: { vhost, name }, body: { format, pattern, max_payload_bytes } }) => {
      await traces.start({ vhost, name, format, pattern, payloadBytesMax: max_payload_bytes });
      return CREATED;
    },
  },
  {
    method: 'DELETE',
    path: '/api/traces/:vhost/:name',
    summary: 'Stops a trace and keeps its file.',
    run: async (traces, { params: { vhost = '', name = '' } }) => {
      await traces.stop(vhost, name);
      return NO_CONTENT;
    },
  },
  {
    method: 'GET',
    path: '/api/trace-files',
    summary: 'Lists the trace files of a node.',
    run: async (traces, { query }) =>
      objectList(
        (await traces.files()).map((file) => ({ ...file })),
        query,
      ),
  },
  {
    method: 'GET',
    path: '/api/trace-files/:name',
    summary: 'Returns the contents of a trace file.',
    run: async (traces, { params }) => {
      const file = (await traces.files()).find(({ name }) => name === params['name']);
      if (file === undefined) throw notFound();
      return { status: 200, body: { type: 'text', contentType: 'text/plain', pieces: contentsOf(traces, file) } };
    },
  },
  {
    method: 'DELETE',
    path: '/api/trace-files/:name',
    summary: 'Deletes a trace file.',
    run: async (traces, { params: { name = '' } }) => {
      await traces.deleteFile(name);
      return NO_CONTENT;
    },
  },
];

/** Each route exists for the node that gets the request, and with `/node/:node` for any member. */
export function traceRoutes(traces: Pick<ClusterTraces, 'of'>): readonly Route[] {
  return routes.flatMap(({ run, ...route }) =>
    [route.path, route.path.replace(/^\/api\/[^/]+/, '$&/node/:node')].map(
      (path): Route => ({
        ...route,
        path,
        tag: 'administrator',
        handle: async (request) => run(await traces.of(request.params['node'] ?? null), request),
      }),
    ),
  );
}

async function listTraces(traces: NodeTraces, { params: { vhost }, query }: ApiRequest): Promise<Answer> {
  const found = (await traces.list()).filter((trace) => vhost === undefined || trace.vhost === vhost);
  return objectList(found.map(traceFields), query);
}

function traceFields({ payloadBytesMax, ...others }: TraceStatus): JsonObject {
  return { ...others, max_payload_bytes: payloadBytesMax };
}

/**
 * Yields the contents of a trace file. Stops at the size that the file had when it was listed, because a running trace
 * keeps appending.
 */
async function* contentsOf(traces: NodeTraces, { name, size }: TraceFile): AsyncIterable<Buffer> {
  for (let offset = 0; offset < size;) {
    const part = await traces.readFile(name, offset);
    if (part.length === 0) return;
    yield part.subarray(0, size - offset);
    offset += part.length;
  }
}
