/** The methods of the admin service for the traces of this node. */
import { textField } from '../../admin/admin-codec.ts';
import { change, question } from '../../admin/method-kinds.ts';
import type { AdminMethod } from '../../admin/operations.ts';
import type { ClusterTraces } from './cluster-traces.ts';

export function traceMethods(traces: ClusterTraces): Readonly<Record<string, AdminMethod>> {
  const local = () => traces.of(null);
  return {
    ListTraces: question(async () => ({ files: await (await local()).files(), traces: await (await local()).list() })),
    StartTrace: change(async (_, request) => (await local()).start({ ...request })),
    StopTrace: change(async (_, request) =>
      (await local()).stop(textField(request, 'vhost'), textField(request, 'name')),
    ),
    DeleteTraceFile: change(async (_, request) => (await local()).deleteFile(textField(request, 'name'))),
  };
}
