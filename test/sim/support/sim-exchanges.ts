/** The exchange types with state, for the simulator. Their tasks are loaded at once, because `import()` takes real time. */
import type { ExchangeType } from '../../../node/plugin-api/index.ts';
import { delayedType } from '../../../node/plugins/delayed/exchange.ts';
import { deduplicationKind, historyKind, lastValueKind } from '../../../node/plugins/stateful/kinds.ts';
import { StatefulTask } from '../../../node/plugins/stateful/task.ts';

const BYTES_MAX = 1_000_000;

/** The arguments of one exchange of each type. */
export const EXCHANGES = {
  'x-delayed-message': { 'x-delayed-type': 'direct' },
  'x-message-deduplication': { 'x-cache-size': 1000 },
  'x-recent-history': {},
  'x-lvc': {},
};

/** @param onDue called whenever a delayed message is routed to its queues */
export function typesOf(onDue: (body: Buffer) => void): readonly ExchangeType[] {
  const delayed: ExchangeType = {
    ...delayedType,
    createTable(...given) {
      const table = delayedType.createTable(...given);
      return {
        ...table,
        match(routingKey, route) {
          if (route.isFromTask) onDue(route.body);
          table.match(routingKey, route);
        },
      };
    },
  };
  const stateful = [deduplicationKind, historyKind, lastValueKind].map(
    (kind): ExchangeType => ({
      name: kind.type,
      createTable: () => ({
        add() {},
        remove() {},
        match: (_key, route) => route.store('in', { bytesMax: BYTES_MAX }),
      }),
      run: (task) => new StatefulTask(task, kind, { bytesMax: BYTES_MAX, backlogBytesMax: BYTES_MAX }).start(),
    }),
  );
  return [delayed, ...stateful];
}
