/** The methods of the admin service for the traces of this node. */

import { type Fields, textOf } from '../../admin/admin-codec.ts';
import type { AdminMethod } from '../../admin/admin-service.ts';
import type { NodeTraces } from './trace.ts';

function change(run: (traces: NodeTraces, request: Fields) => Promise<void>): AdminMethod {
  return {
    kind: 'unary',
    isChange: true,
    handle: async ({ traces }, request) => {
      await run(await traces.of(null), request);
      return {};
    },
  };
}

export const traceMethods: Readonly<Record<string, AdminMethod>> = {
  ListTraces: {
    kind: 'unary',
    isChange: false,
    handle: async (operations) => {
      const traces = await operations.traces.of(null);
      return { files: await traces.files(), traces: await traces.list() };
    },
  },
  StartTrace: change((traces, request) => traces.start({ ...request })),
  StopTrace: change((traces, request) => traces.stop(textOf(request, 'vhost'), textOf(request, 'name'))),
  DeleteTraceFile: change((traces, request) => traces.deleteFile(textOf(request, 'name'))),
};
