/** Restores the metadata of a backup. Every step can be repeated. A bad item is recorded, and blocks no other. */
import type { Command } from '../../../cluster/metadata/commands.ts';
import { rowKey } from '../../../cluster/metadata/definitions.ts';
import { INTERNAL_QUEUE_PREFIX, isInternalQueue } from '../../../cluster/metadata/internal-queue.ts';
import { restoredSessions } from '../../../cluster/metadata/subscription-queue.ts';
import { argumentMembers } from '../../../proto/amqp091/definitions-json.ts';
import { isObject } from '../../../proto/base/text/json.ts';
import { AdminRefusal } from '../../base/admin-refusal.ts';
import { queueNames, shortened } from '../../base/words.ts';
import { Refusal } from '../../broker/base/refusal.ts';
import type { DefinitionOperations } from '../definitions/definition-operations.ts';
import { reasonOf, refusalLines } from '../definitions/plan.ts';
import { changeLine } from '../definitions/preview.ts';
import type { NodeParts } from '../node-parts.ts';
import { LINK_STATE } from '../parameters/stored-parameters.ts';
import { allLines } from '../previews/lines.ts';
import type { Header, Row, SavedQueue } from './header.ts';

/** Number of lines about suspended bindings. */
const SUSPENSIONS_MAX = 200;
/** Number of commands that are proposed together. */
const PROPOSALS_MAX = 256;
/** Number of bindings that a warning names. */
const DOUBTS_MAX = 100;

export class RestoredDefinitions {
  readonly notes: string[] = [];
  /** One line for each item that was left out or does not work. */
  readonly problems = new Set<string>();
  /** One line for each change that a dry run has found. */
  readonly changes: string[] = [];
  /** The preview of the permissions that a dry run would change. */
  readonly effects: string[] = [];
  private readonly leftOut = new Set<string>();
  private readonly parts: NodeParts;
  private readonly operations: DefinitionOperations;
  private readonly isDryRun: boolean;
  private placedCount = 0;

  constructor(parts: NodeParts, operations: DefinitionOperations, isDryRun: boolean) {
    this.isDryRun = isDryRun;
    this.parts = parts;
    this.operations = operations;
  }

  /** @param lists the definitions of the header that are wanted. @throws AdminRefusal */
  async import(lists: Header['definitions'], header: Pick<Header, 'queues' | 'hasTypes'>): Promise<void> {
    const { queues = [], bindings = [] } = lists;
    await this.add({ ...lists, queues: header.hasTypes === true ? queues : withSavedTypes(queues, header.queues) });
    if (header.hasTypes !== true) this.noteDoubts(bindings);
  }

  /** Returns true if the messages of a queue have no place. A different queue of the same name must not get them. */
  isLeftOut({ vhost, name, exchange }: SavedQueue): boolean {
    const { leftOut } = this;
    if (leftOut.size === 0) return false;
    return leftOut.has(exchange === undefined ? rowKey('queue', vhost, name) : rowKey('exchange', vhost, exchange));
  }

  /** Declares a queue that the definitions lack, or that has expired since their import. @throws AdminRefusal */
  async declareQueue(queue: SavedQueue): Promise<void> {
    const { vhost, name, type, isAutoDelete, exchange } = queue;
    try {
      if (isInternalQueue(queue)) {
        const table = queue.arguments.filter(([key]) => key !== 'x-queue-type');
        await this.parts.broker.internalQueues.declare(
          vhost,
          name.slice(INTERNAL_QUEUE_PREFIX.length),
          table,
          exchange,
        );
        return;
      }
      await this.add({ queues: [{ vhost, name, type, auto_delete: isAutoDelete, ...typedMembers(queue) }] });
      if (this.parts.metadata.view.get('queues', rowKey(vhost, name)) !== null) return;
    } catch (error) {
      if (!(error instanceof Refusal) || error.kind === 'unavailable') throw error;
      this.problems.add(`left out: ${queueNames([queue])}: ${error.message}`);
    }
    this.leftOut.add(exchange === undefined ? rowKey('queue', vhost, name) : rowKey('exchange', vhost, exchange));
  }

  /** Adds what must wait for the messages: persistent sessions, shovels and federation. @throws MetadataUnavailable */
  async activate(header: Pick<Header, 'sessions' | 'parameters'>): Promise<void> {
    const { metadata, nodeId, incarnation, time } = this.parts;
    const commands: Command[] = [
      ...restoredSessions(metadata.view, header.sessions, { nodeId, incarnation, connectionId: null }, time.nowMs()),
      ...header.parameters.map((parameter) => ({ type: 'put-parameter', parameter }) as const),
    ];
    if (this.isDryRun) {
      for (const { component, name, vhost } of header.parameters.filter((it) => it.component !== LINK_STATE))
        this.changes.push(`set ${component} ${JSON.stringify(name)} in vhost ${JSON.stringify(vhost)}`);
      const sessionCount = commands.length - header.parameters.length;
      if (sessionCount > 0) this.changes.push('add the missing sessions');
      return;
    }
    while (commands.length > 0) {
      const some = commands.splice(0, PROPOSALS_MAX);
      for (const [i, reply] of (await Promise.all(some.map((command) => metadata.propose(command)))).entries()) {
        if (reply.type !== 'refused' && reply.type !== 'not-found') continue;
        const command = some[i]!;
        const what =
          'parameter' in command ? `${command.parameter.component} '${command.parameter.name}'` : 'a session';
        this.problems.add(`left out: ${what}: ${reasonOf(reply)}`);
      }
    }
  }

  /** Call it at the end. @param notes all warnings, because a refusal replaces the reply. @throws AdminRefusal */
  checkComplete(notes: readonly string[]): void {
    if (this.problems.size === 0) return;
    const lines = refusalLines([...this.problems, ...notes.flatMap((note) => `Warning: ${note}`.split('\n'))]);
    const title = this.isDryRun
      ? 'the restore would be incomplete. Nothing was changed:'
      : 'the restore is incomplete. A queue that was left out lacks its messages. Everything else was restored:';
    throw new AdminRefusal('bad-definitions', [title, ...lines].join('\n'));
  }

  private async add(lists: Header['definitions']): Promise<void> {
    const { operations, parts } = this;
    const nodes = Array.from(parts.metadata.view.rows('nodes'), ({ nodeId }) => nodeId);
    // The placement replaces a node that is down or drained.
    const leaderOf = () => nodes[(nodes.indexOf(parts.nodeId) + this.placedCount++) % nodes.length];
    const preview = this.isDryRun ? await operations.previewRestore(lists) : null;
    for (const change of preview?.changes ?? []) this.changes.push(changeLine(change));
    if (preview?.permissions) this.effects.push(...allLines(preview.permissions));
    const { problems, leftOut, warnings } = preview ?? (await operations.restore(lists, leaderOf));
    this.notes.push(...shortened(warnings, SUSPENSIONS_MAX));
    for (const problem of problems) this.problems.add(problem);
    for (const key of leftOut) this.leftOut.add(key);
  }

  /** Names the bindings of an earlier release whose arguments may have had another type. */
  private noteDoubts(bindings: readonly Row[]): void {
    const lines = bindings
      .filter((row) => isObject(row['arguments']) && Object.values(row['arguments']).some(mayHaveLostType))
      .map(({ source, destination, vhost }) => `from '${source}' to '${destination}' in vhost '${vhost}'`);
    if (lines.length === 0) return;
    const title =
      'this older backup lacks the types of binding arguments. ' +
      'Bind these again if they had long integers, decimals, bytes or nested numbers:';
    this.notes.push([title, ...shortened(lines, DOUBTS_MAX)].join('\n  '));
  }
}

/** Earlier releases have the types of a queue's arguments only in the list of the saved queues. */
function withSavedTypes(rows: readonly Row[], queues: readonly SavedQueue[]): readonly Row[] {
  const saved = new Map(queues.map((queue) => [rowKey(queue.vhost, queue.name), queue]));
  return rows.map((row) => {
    const queue = saved.get(rowKey(`${row['vhost']}`, `${row['name']}`));
    return queue === undefined ? row : { ...row, ...typedMembers(queue) };
  });
}

function typedMembers(queue: SavedQueue): Row {
  return argumentMembers(queue.arguments, true);
}

/** Long integers and bytes were saved as text, and decimals as numbers. In lists and tables, the width of a number counts. */
function mayHaveLostType(value: unknown): boolean {
  if (typeof value === 'string') return /^-?\d{16,20}$|^[^\x80-\uffff]*[\x80-\xff][^\u0100-\uffff]*$/.test(value);
  if (typeof value === 'number') return !Number.isInteger(value);
  if (typeof value !== 'object' || value === null) return false;
  return Object.values(value).some((member) => typeof member === 'number' || mayHaveLostType(member));
}
