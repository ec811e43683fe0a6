/** The JSON payloads of a backup file, and the selection of the definitions and queues that are saved. */
import { randomInt } from 'node:crypto';
import type { ParameterDefinition, QueueDefinition } from '../../../cluster/metadata/definitions.ts';
import { INTERNAL_QUEUE_PREFIX } from '../../../cluster/metadata/internal-queue.ts';
import { CLUSTER_KEY } from '../../../cluster/metadata/keys.ts';
import { JOURNAL_PREFIX, type SavedSession, savedSessions } from '../../../cluster/metadata/subscription-queue.ts';
import type { MetadataView } from '../../../cluster/metadata-client.ts';
import { definitionsText } from '../../../proto/amqp091/definitions-json.ts';
import { KEYED_ID_MIN, RESTORED_ID_MIN } from '../../../proto/entry/message.ts';
import { warrenVersion } from '../../base/version.ts';
import { listPieces, sectionsOf } from '../definitions/writer.ts';
import { OPERATOR_POLICY, VHOST_LIMITS } from '../parameters/stored-parameters.ts';

/** Number of publisher ids of one backup. Each new beginning in a queue takes one, see `restore.ts`. */
export const ATTEMPTS_MAX = 1024;

export type Row = Readonly<Record<string, unknown>>;

/** Also the payload of a frame `queue`, which adds a queue that was declared during the backup. */
export type SavedQueue = Pick<
  QueueDefinition,
  'vhost' | 'name' | 'type' | 'isAutoDelete' | 'arguments' | 'exchange' | 'isPaused'
>;

export interface Header {
  /** Random: the first of its publisher ids. */
  readonly id: number;
  readonly version: string;
  readonly createdAt: string;
  /** The cluster that made the backup. Absent in the files of earlier releases. */
  readonly clusterId?: string;
  /** The lists of definitions.json, without `parameters` below. */
  readonly definitions: Readonly<Record<string, readonly Row[]>>;
  /** Absent in the files of earlier releases, whose `definitions` lack the types of arguments. */
  readonly hasTypes?: true;
  /** The parameters of plugins with their authors, which definitions.json lacks. */
  readonly parameters: readonly ParameterDefinition[];
  readonly sessions: readonly SavedSession[];
  readonly queues: readonly SavedQueue[];
}

/** The payload of a frame `tracking`. The values are decimal. */
export type SavedTracking = Readonly<Record<'offsets' | 'writers', readonly (readonly [string, string])[]>> & {
  /** The stream had no message below this offset. Only the export of a standby has it. */
  readonly firstOffset?: number;
};

/** Returns false for queues that end with their node, and for QoS 2 journals, which refer to positions in other queues. */
export function isSaved({ isDurable, isExclusive, name }: QueueDefinition): boolean {
  return isDurable && !isExclusive && !name.startsWith(INTERNAL_QUEUE_PREFIX + JOURNAL_PREFIX);
}

export function savedQueue({
  vhost,
  name,
  type,
  isAutoDelete,
  arguments: table,
  exchange,
  isPaused,
}: SavedQueue): SavedQueue {
  return {
    vhost,
    name,
    type,
    isAutoDelete,
    arguments: table,
    ...(exchange !== undefined && { exchange }),
    ...(isPaused && { isPaused }),
  };
}

export function clusterIdOf(view: MetadataView): string {
  return view.get('cluster', CLUSTER_KEY)?.clusterId ?? '';
}

/** Returns the lists of definitions.json. Those of one vhost have no users and no global parameters. */
export function listsOfVhost(all: Row, only: string | null): Header['definitions'] {
  const lists: Record<string, readonly Row[]> = {};
  for (const [section, rows] of Object.entries(all)) {
    if (Array.isArray(rows)) lists[section] = rows.filter((row) => isInVhost(section, row, only));
  }
  return lists;
}

/**
 * Returns the JSON of a `Header` in pieces. It has the definitions of the time of this call.
 * @param only a vhost, or null for the whole cluster
 */
export function headerPieces(view: MetadataView, only: string | null, queues: readonly SavedQueue[]): Iterable<string> {
  const isWanted = ({ vhost }: { readonly vhost: string }): boolean => only === null || vhost === only;
  const sections = sectionsOf(view, { isForBackup: true });
  const values: Omit<Header, 'definitions' | keyof typeof lists> = {
    id: RESTORED_ID_MIN + randomInt((KEYED_ID_MIN - RESTORED_ID_MIN) / ATTEMPTS_MAX) * ATTEMPTS_MAX,
    version: warrenVersion,
    createdAt: new Date().toISOString(),
    clusterId: clusterIdOf(view),
    hasTypes: true,
  };
  const lists = {
    parameters: [...view.rows('parameters')].filter((row) => row.vhost !== '' && isWanted(row)),
    sessions: savedSessions(view).filter(isWanted),
    queues: queues.map(savedQueue),
  };
  const savedText = (section: string, row: Row): string | null => {
    const isOfPlugin =
      section === 'parameters' && row['component'] !== OPERATOR_POLICY && row['component'] !== VHOST_LIMITS;
    return isOfPlugin || !isInVhost(section, row, only) ? null : definitionsText(row);
  };
  function* pieces(): Generator<string> {
    yield `${JSON.stringify(values).slice(0, -1)},"definitions":`;
    for (const [index, [name, rows]] of sections.entries()) {
      yield `${index === 0 ? '{' : ','}"${name}":`;
      yield* listPieces(rows, (row) => savedText(name, row));
    }
    yield '}';
    for (const [name, rows] of Object.entries(lists)) {
      yield `,"${name}":`;
      yield* listPieces<object>(rows, (row) => JSON.stringify(row));
    }
    yield '}';
  }
  return pieces();
}

function isInVhost(section: string, row: Row, only: string | null): boolean {
  return only === null || row[section === 'vhosts' ? 'name' : 'vhost'] === only;
}
