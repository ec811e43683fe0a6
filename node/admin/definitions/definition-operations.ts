/**
 * Imports and exports definitions.json. An import is one batch of the metadata log, which is applied completely or not
 * at all. All work is done in slices, so that clients are served meanwhile.
 */

import { randomUUID } from 'node:crypto';
import { PART_TEXT_CHARS_MAX } from '../../../cluster/metadata/batch-parts.ts';
import type { Command, CommandReply } from '../../../cluster/metadata/commands.ts';
import type { BindingDefinition, ParameterDefinition, QueueDefinition } from '../../../cluster/metadata/definitions.ts';
import { bindingKey } from '../../../cluster/metadata/keys.ts';
import type { MetadataClient, MetadataView } from '../../../cluster/metadata-client.ts';
import { isPasswordOf, newPasswordHash, type PasswordHash } from '../../access/password-hash.ts';
import { AdminRefusal } from '../../base/admin-refusal.ts';
import { runInSlices, Slices, type Steps } from '../../base/slices.ts';
import type { ExchangeTypes } from '../../broker/exchange/registry.ts';
import {
  exchangeLimitProblem,
  NO_NODE_LIMITS,
  type NodeLimits,
  queueLimitProblem,
} from '../../broker/sessions/node-limits.ts';
import type { NewQueuePlacement } from '../../broker/sessions/session-context.ts';
import { checkKeepsAdministrator } from '../access/user-operations.ts';
import type { ActingUser } from '../actor.ts';
import type { Expander, VhostDefaults } from '../defaults/vhost-defaults.ts';
import { replyTo } from '../metadata-proposer.ts';
import type { ObjectOperations } from '../objects/object-operations.ts';
import type { DeletionContext } from '../previews/deletion-preview.ts';
import type { DefinitionChange, ImportPreview, Preview } from '../previews/preview.ts';
import type { TaskOperations } from '../task-operations.ts';
import { mirrorLossOf } from '../vhosts/named-nodes.ts';
import { policyWarnings } from '../vhosts/policy-warnings.ts';
import { checkVhostMax } from '../vhosts/vhost-max.ts';
import { contentHash, isStoredHash, putHash } from './content-hash.ts';
import type { Json } from './document.ts';
import { checkHeap, withinHeap } from './heap-guard.ts';
import { withDefaults } from './imported-vhosts.ts';
import { type ImportPlan, planImport, planRestore, type RestorePlan, reasonOf, refuseIfAny } from './plan.ts';
import { changedGrantees, previewChanges } from './preview.ts';
import { queueLimitsIn, withRoomForQueues } from './queue-room.ts';
import {
  type DefinitionItem,
  type DefinitionsInput,
  filesOf,
  type ImportingNode,
  mistakeAt,
  type ReadDefinitions,
  readDefinitions,
  readSaved,
} from './reader.ts';
import { renamingOf } from './renaming.ts';
import { type ExportOptions, writeDefinitions } from './writer.ts';

/** Size of one part of a batch. Every node parses and checks a part without a pause. */
const PART_CHARS_MAX = 64 * 1024;
/** Size of one batch of a restore: a quarter of `BATCH_TEXT_CHARS_MAX`, which all batches under way share. */
const RESTORE_BATCH_CHARS_MAX = 16 * 1024 * 1024;
/** Heap that an item takes while it is applied. An idle queue keeps 5 KiB, a vhost 11 KiB, and a topic binding 3 KiB. */
const HEAP_BY_COMMAND: Partial<Record<Command['type'], number>> = { 'declare-queue': 8 * 1024, 'put-vhost': 16 * 1024 };
const HEAP_PER_ITEM = 3 * 1024;

export interface ImportOptions {
  /** Imports only queues, exchanges, bindings, policies and parameters, all into this virtual host. */
  readonly vhost?: string | undefined;
  /** Skips exchanges and queues of unsupported types, instead of refusing the import. */
  readonly skipsUnsupported?: boolean;
  /** Imports nothing if the last import with this option had the same content. */
  readonly skipsUnchanged?: boolean;
  /** Hash function for `skipsUnchanged`. Default sha256. */
  readonly hashAlgorithm?: string;
  /** The caller, or null for an operator. Absent if the node imports for itself, which no guard restricts. */
  readonly user?: ActingUser | null;
  /** Returns the id of the node that counts as the declaring one of a new queue. Default: this node. */
  readonly leaderOf?: (queue: QueueDefinition) => string | undefined;
  /** Called after the import, with the suspended bindings of the users whose topic permissions or bindings it has. */
  readonly onWarning?: (text: string) => void;
  /** Called after an import that has given the cluster another name. */
  readonly onRenamed?: (sentence: string, name: string) => void;
}

type HashedPlan = ImportPlan & { readonly hash: string | null };

export interface DefinitionParts {
  readonly metadata: MetadataClient;
  readonly exchangeTypes: ExchangeTypes;
  readonly nodeId: string;
  /** Chooses the replicas of new queues; null on a single node. */
  readonly placement: NewQueuePlacement | null;
  readonly defaults: VhostDefaults;
  readonly hashingAlgorithm: string | null;
  /** The rest is absent while the node starts. */
  readonly limits?: NodeLimits;
  readonly objects?: ObjectOperations;
  tasks?(): TaskOperations;
  /** Checks a parameter for a preview. */
  problemOf?(parameter: ParameterDefinition): string | null;
}

export class DefinitionOperations {
  private readonly parts: DefinitionParts;

  constructor(parts: DefinitionParts) {
    this.parts = parts;
  }

  /** Returns RabbitMQ's definitions.json in pieces. The caller should let the event loop run between two pieces. */
  export(options?: ExportOptions): Iterable<string> {
    return writeDefinitions(this.parts.metadata.view, options);
  }

  /**
   * Imports everything or nothing. Bindings with a missing source or destination, and parameters with hidden
   * credentials, are skipped.
   *
   * @returns one line for each skipped item, or null if the whole import was skipped as unchanged
   * @throws AdminRefusal bad-definitions with one line for each mistake, unavailable
   */
  async import(input: DefinitionsInput, options: ImportOptions = {}): Promise<readonly string[] | null> {
    const plan = await this.plan(input, options);
    if (plan === null) return null;
    const renaming = renamingOf(this.parts.metadata.view, plan.items);
    if (plan.items.length > 0 || plan.hash !== null) await this.apply(plan.items, plan.hash, options.leaderOf);
    if (renaming !== null) options.onRenamed?.(renaming.sentence, renaming.name);
    if (options.onWarning) for (const text of await this.suspensionsAfter(plan.items)) options.onWarning(text);
    return plan.skipped;
  }

  /** Names the suspended bindings of the users whose topic permissions or bindings were imported. */
  private async suspensionsAfter(items: readonly DefinitionItem[]): Promise<string[]> {
    const { objects, metadata } = this.parts;
    if (objects === undefined || metadata.view.size('topicPermissions') === 0) return [];
    const usersByVhost = new Map<string, Set<string>>();
    for (const { command } of items) {
      if (command.type !== 'declare-binding' && command.type !== 'put-topic-permission') continue;
      const { vhost, user } = 'binding' in command ? command.binding : command.permission;
      usersByVhost.getOrInsertComputed(vhost, () => new Set()).add(user);
    }
    const { suspensionWarnings } = await import('../previews/suspensions.ts');
    const warnings: string[] = [];
    for (const [vhost, users] of usersByVhost) {
      for (const text of await suspensionWarnings({ users: [...users], vhost }, objects))
        warnings.push(`In vhost '${vhost}': ${text}`);
    }
    return warnings;
  }

  /**
   * Imports the lists of a backup. A bad item does not block the others. Limits on the number and the types of objects do
   * not apply, because they may have been set after the objects were declared.
   *
   * @throws AdminRefusal
   */
  async restore(
    lists: Readonly<Record<string, readonly Json[]>>,
    leaderOf?: ImportOptions['leaderOf'],
  ): Promise<Omit<RestorePlan, 'items'> & { readonly warnings: readonly string[] }> {
    const { items, ...result } = await this.planOfBackup(lists);
    for (const batch of await runInSlices(splitBySize(items, charsInBatch, RESTORE_BATCH_CHARS_MAX))) {
      await this.apply(
        withRoomForQueues(batch, this.parts.metadata.view, () => true),
        null,
        leaderOf,
      );
    }
    return { ...result, warnings: await this.suspensionsAfter(items) };
  }

  /** Lists the changes of `restore` without making them. @throws AdminRefusal */
  async previewRestore(lists: Readonly<Record<string, readonly Json[]>>) {
    const { view } = this.parts.metadata;
    const { items, ...result } = await this.planOfBackup(lists);
    const { changes, after } = await runInSlices(
      previewChanges(
        view,
        withRoomForQueues(items, view, () => true),
      ),
    );
    const permissions = await this.previewPermissions(items, this.comparisonWith(after, null));
    const warnings = await this.previewArrivals(items, after);
    return { ...result, changes, warnings, permissions: hasContent(permissions) ? permissions : null };
  }

  /** Names the new bindings that would arrive suspended. */
  private async previewArrivals(items: readonly DefinitionItem[], after: MetadataView): Promise<string[]> {
    const { metadata, exchangeTypes, nodeId } = this.parts;
    if (after.size('topicPermissions') === 0) return [];
    const bindings: BindingDefinition[] = [];
    for await (const some of new Slices().batches(items)) {
      for (const { command } of some) {
        if (command.type === 'declare-binding' && metadata.view.get('bindings', bindingKey(command.binding)) === null)
          bindings.push(command.binding);
      }
    }
    const { arrivalWarnings } = await import('../previews/suspensions.ts');
    return arrivalWarnings(
      bindings,
      after,
      (exchange) =>
        exchangeTypes.get(exchange.type)?.createTable({ exchange, seed: 0, nodeId }).routesByTopics === true,
    );
  }

  /** The defaults of vhosts do not apply, because a backup has their limits, policies and permissions. */
  private async planOfBackup(lists: Readonly<Record<string, readonly Json[]>>): Promise<RestorePlan> {
    const read = await this.read(readSaved(lists, this.importingNode()));
    const plan = await runInSlices(withinHeap(planRestore(this.parts.metadata.view, this.parts.exchangeTypes, read)));
    checkHeapFor(plan.items);
    return plan;
  }

  private importingNode(): ImportingNode {
    return {
      nodeId: this.parts.nodeId,
      incarnation: this.parts.metadata.view.get('nodes', this.parts.nodeId)?.incarnation ?? 0,
    };
  }

  /** Runs a reader, and hashes the plain passwords that it has found. */
  private async read(steps: Steps<ReadDefinitions>): Promise<ReadDefinitions> {
    const read = await runInSlices(withinHeap(steps));
    const slices = new Slices();
    for (const [user, password] of read.passwords) {
      Object.assign(user, await this.hashOf(user.name, password));
      await slices.pause();
    }
    return read;
  }

  /** Lists the changes of an import without making them. Throws the same errors as `import`. */
  async preview(input: DefinitionsInput, options: ImportOptions = {}): Promise<ImportPreview> {
    const { items, skipped } = (await this.plan(input, options)) ?? { items: [], skipped: [] };
    const { changes, after } = await runInSlices(previewChanges(this.parts.metadata.view, items));
    const warnings = [
      ...(await runInSlices(this.warningsOf(items, after))),
      ...(await this.previewArrivals(items, after)),
    ];
    const user = options.user ?? null;
    const policies = await this.previewPolicies(changes, this.comparisonWith(after, user));
    const permissions = await this.previewPermissions(items, this.comparisonWith(after, user));
    return {
      ...{ changes, skipped },
      ...(warnings.length > 0 && { warnings }),
      ...(hasContent(policies) && { policies }),
      ...(hasContent(permissions) && { permissions }),
    };
  }

  /** Returns null while the node starts. */
  private comparisonWith(after: MetadataView, user: ActingUser | null): DeletionContext | null {
    const [objects, tasks] = [this.parts.objects, this.parts.tasks?.()];
    if (objects === undefined || tasks === undefined) return null;
    const before = this.parts.metadata.view;
    return { before, after, objects, tasks, user, survey: objects.survey(), slices: new Slices() };
  }

  private async previewPolicies(changes: readonly DefinitionChange[], context: DeletionContext | null) {
    const changed = changes.filter(({ kind }) => ['policy', 'operator_policy', 'parameter'].includes(kind));
    const vhosts = [...new Set(changed.map(({ vhost }) => vhost ?? ''))].filter((name) =>
      context?.before.get('vhosts', name),
    );
    if (context === null || vhosts.length === 0) return null;
    return (await import('../previews/policy-preview.ts')).previewImportedPolicies(vhosts, context);
  }

  private async previewPermissions(items: readonly DefinitionItem[], context: DeletionContext | null) {
    if (context === null) return null;
    const grantees = await runInSlices(changedGrantees(context.before, items));
    if (grantees.length === 0) return null;
    return (await import('../previews/permission-preview.ts')).previewImportedPermissions(grantees, context);
  }

  /** @param after the definitions as they would be after the import */
  private *warningsOf(items: readonly DefinitionItem[], after: MetadataView): Steps<readonly string[]> {
    const renaming = renamingOf(this.parts.metadata.view, items);
    const warnings = renaming === null ? [] : [renaming.sentence];
    for (const { command } of items) {
      if (command.type === 'put-policy') {
        const { name, vhost } = command.policy;
        for (const { text } of policyWarnings(command.policy, after))
          warnings.push(`policy '${name}' in vhost '${vhost}': ${text}`);
      }
      if (command.type !== 'put-parameter' || command.parameter.vhost === '') continue;
      const { component, vhost, name } = command.parameter;
      const problem = this.parts.problemOf?.(command.parameter)?.replaceAll('\n', '; ');
      if (problem) warnings.push(`${component} '${name}' in vhost '${vhost}' will not work: ${problem}`);
      yield;
    }
    return warnings;
  }

  /** Plans an import. Returns null if the import is skipped as unchanged. */
  private async plan(input: DefinitionsInput, options: ImportOptions): Promise<HashedPlan | null> {
    const { vhost = null, skipsUnsupported = false, skipsUnchanged = false, hashAlgorithm = 'sha256' } = options;
    const { metadata, exchangeTypes, defaults } = this.parts;
    const texts = filesOf(input).map(({ text }) => text);
    const hashing = contentHash(texts, hashAlgorithm, skipsUnsupported ? exchangeTypes : null);
    const hash = skipsUnchanged ? await runInSlices(hashing) : null;
    if (hash !== null && isStoredHash(metadata.view, hash)) return null;
    const given = await this.read(readDefinitions(input, this.importingNode(), vhost));
    const expand = await defaults.expander(metadata.view);
    return { ...(await runInSlices(withinHeap(this.planOf(given, expand, options)))), hash };
  }

  private *planOf(given: ReadDefinitions, expand: Expander, options: ImportOptions): Steps<ImportPlan> {
    const { view } = this.parts.metadata;
    const read = yield* withDefaults(given, expand);
    const plan = yield* planImport(view, this.parts.exchangeTypes, read, options.skipsUnsupported === true);
    const vhosts = plan.items.flatMap(({ command }) => (command.type === 'put-vhost' ? [command.vhost.name] : []));
    if (options.user !== undefined) this.checkGuards(plan, options.user);
    checkVhostMax(view, vhosts, (this.parts.limits ?? NO_NODE_LIMITS).vhostsMax);
    yield* this.checkLimits(plan);
    for (const item of plan.items) {
      const { command } = item;
      const loss = command.type === 'put-policy' ? yield* mirrorLossOf(command.policy, command.isOperator, view) : null;
      if (loss !== null) refuseIfAny([mistakeAt(item, loss)]);
    }
    checkHeapFor(plan.items);
    // A value of `max-queues` in the file does not apply to the file's own queues.
    const ownLimits = queueLimitsIn(given.items);
    return { ...plan, items: withRoomForQueues(plan.items, view, (name) => (ownLimits.get(name) ?? -1) >= 0) };
  }

  /** Applies the guards of the single operations. @throws AdminRefusal */
  private checkGuards({ items }: ImportPlan, user: ActingUser | null): void {
    const users = items.flatMap(({ command }) => (command.type === 'put-user' ? command.user : []));
    checkKeepsAdministrator(this.parts.metadata.view, user, users);
    for (const { command } of items) {
      if (command.type === 'declare-queue') this.parts.objects?.checkServed(command.queue.vhost);
      else if (command.type === 'declare-exchange') this.parts.objects?.checkServed(command.exchange.vhost);
      else if (command.type === 'declare-binding') this.parts.objects?.checkServed(command.binding.vhost);
    }
  }

  /** A plan has only the queues and exchanges that are new. @throws AdminRefusal invalid */
  private *checkLimits({ items }: ImportPlan): Steps<void> {
    const { limits = NO_NODE_LIMITS, metadata } = this.parts;
    let [queueCount, exchangeCount] = [0, 0];
    for (const { command } of items) {
      let problem: string | null = null;
      if (command.type === 'declare-queue') {
        problem = queueLimitProblem(limits, metadata.view, command.queue, queueCount++);
      } else if (command.type === 'declare-exchange') {
        problem = exchangeLimitProblem(limits, metadata.view, command.exchange, exchangeCount++);
      }
      if (problem !== null) throw new AdminRefusal('invalid', problem);
      yield;
    }
  }

  /**
   * Returns the hash of a password. Reuses the stored hash if it matches the password, so that importing a file again
   * changes nothing.
   */
  private async hashOf(user: string, password: string): Promise<PasswordHash> {
    const present = this.parts.metadata.view.get('users', user);
    const isSame = present !== null && (await isPasswordOf(password, present.passwordHash, present.hashingAlgorithm));
    if (!isSame) return newPasswordHash(password, this.parts.hashingAlgorithm);
    return { passwordHash: present.passwordHash, hashingAlgorithm: present.hashingAlgorithm };
  }

  private async apply(
    items: readonly DefinitionItem[],
    hash: string | null,
    leaderOf: ImportOptions['leaderOf'],
  ): Promise<void> {
    const commands = items.map(({ command }) => command);
    if (hash !== null) commands.push(putHash(hash));
    const parts = await runInSlices(splitBySize(this.placed(commands, leaderOf), charsOf, PART_CHARS_MAX));
    if (parts.length === 1) {
      this.check(await replyTo(this.parts.metadata, { type: 'batch', commands: parts[0]! }), items);
      return;
    }
    const batchId = `${this.parts.nodeId}/${randomUUID()}`;
    try {
      for (const [part, list] of parts.entries()) {
        this.check(await replyTo(this.parts.metadata, { type: 'batch-part', batchId, part, commands: list }), items);
      }
    } catch (error) {
      await this.parts.metadata.propose({ type: 'batch-abort', batchId }).catch(() => {}); // report the first error
      throw error;
    }
    this.check(await replyTo(this.parts.metadata, { type: 'batch-commit', batchId, parts: parts.length }), items);
  }

  /** Places each queue by the current policies. The cluster adjusts its replicas to imported policies afterwards. */
  private *placed(commands: readonly Command[], leaderOf: ImportOptions['leaderOf']): Iterable<Command> {
    for (const command of commands) {
      if (command.type !== 'declare-queue' || this.parts.placement === null) yield command;
      else
        yield {
          ...command,
          placement: this.parts.placement.ofNew(command.queue, leaderOf?.(command.queue) ?? this.parts.nodeId),
        };
    }
  }

  private check(reply: CommandReply, items: readonly DefinitionItem[]): void {
    if (reply.type === 'refused') refuseIfAny([reply.reason]);
    if (reply.type !== 'batch-refused') return;
    const item = items[reply.at];
    refuseIfAny([item === undefined ? reasonOf(reply) : mistakeAt(item, reasonOf(reply))]);
  }
}

function hasContent(preview: Preview | null): preview is Preview {
  return preview !== null && preview.object_count + preview.effects.length > 0;
}

/** Every node holds all definitions, so the heap of this node stands for the others. @throws AdminRefusal */
function checkHeapFor(items: readonly DefinitionItem[]): void {
  checkHeap(items.reduce((sum, { command }) => sum + (HEAP_BY_COMMAND[command.type] ?? HEAP_PER_ITEM), 0));
}

function charsOf(command: Command): number {
  return JSON.stringify(command).length;
}

/** An item that exceeds a part of a batch fills a batch of its own, which needs no parts. */
function charsInBatch({ command }: DefinitionItem): number {
  const chars = charsOf(command);
  return chars > PART_TEXT_CHARS_MAX - PART_CHARS_MAX ? RESTORE_BATCH_CHARS_MAX : chars;
}

/** Splits the items into lists of at most `sizeMax`, and keeps their order. A larger item gets a list of its own. */
function* splitBySize<Item>(items: Iterable<Item>, sizeOf: (item: Item) => number, sizeMax: number): Steps<Item[][]> {
  const lists: Item[][] = [];
  let listSize = Infinity;
  for (const item of items) {
    const size = sizeOf(item);
    if (listSize + size > sizeMax) {
      lists.push([]);
      listSize = 0;
    }
    lists.at(-1)!.push(item);
    listSize += size;
    yield;
  }
  return lists;
}
