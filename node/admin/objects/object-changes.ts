/**
 * The changes of queues, exchanges and bindings, with their permissions and guards.
 * A user acts through a `Session`, so validation, permissions and limits are those of AMQP.
 */

import type { NodeDefinition } from '../../../cluster/metadata/definitions.ts';
import { type GroupField, groupProblem, whyNoGroupSettings } from '../../../cluster/metadata/group-settings.ts';
import type { MetadataClient } from '../../../cluster/metadata-client.ts';
import { resourceText } from '../../../proto/base/text/resource-text.ts';
import { whenDecided } from '../../access/access.ts';
import { AdminRefusal } from '../../base/admin-refusal.ts';
import { preconditionFailed, Refusal } from '../../broker/base/refusal.ts';
import type { BindingRequest, DeclareExchange, DeclareQueue, Session } from '../../broker/front-end/session.ts';
import { checkPermission } from '../../broker/publishing/permissions.ts';
import type { LiveQueue } from '../../broker/queue/live-queue.ts';
import type { RemoveConditions } from '../../broker/queue/queue.ts';
import type { QueueSettings } from '../../broker/queue/settings/arguments.ts';
import { isExemptFromWork } from '../../broker/queue/settings/work-settings.ts';
import { notSupported } from '../../broker/stream/stream-client.ts';
import type { RedeclarationStep } from '../../broker/topology/copied-vhost.ts';
import type { OperationCall } from '../../plugin-api/operation.ts';
import { type Actor, type LossGuard, sessionOf } from '../actor.ts';
import { propose } from '../metadata-proposer.ts';
import { isRunning } from '../peers/cluster-operations.ts';
import { sumOf } from './cluster-survey.ts';
import { parseMark } from './mark.ts';
import type { ObjectOperations } from './object-operations.ts';
import type { Destruction, QueueOperations } from './queue-operations.ts';

export interface ChangingActor extends Actor {
  /** True if the change is meant for this cluster, even if another broker serves the virtual host. */
  readonly mayChangeCopy?: boolean;
}

/** Every change ends in one of these, so a preview replaces them. */
export interface LastSteps {
  readonly metadata: MetadataClient;
  readonly queues: Pick<QueueOperations, 'destroy'>;
}

type Asked = Parameters<OperationCall['checkPermission']>;

export class ObjectChanges {
  private readonly objects: ObjectOperations;
  private readonly last: LastSteps;
  private readonly actor: ChangingActor;

  constructor(objects: ObjectOperations, last: LastSteps, actor: ChangingActor) {
    this.objects = objects;
    this.last = last;
    this.actor = actor;
  }

  /** Applies the rules of AMQP, which ask for more than a pattern for some queues. @throws Refusal */
  async checkPermission(...[permission, kind, name]: Asked): Promise<void> {
    if (this.actor.user === null) return;
    await this.inSession((session) => {
      if (kind !== 'queue') checkPermission(session.identity, permission, kind, name);
      else session.checkQueuePermission(permission, name);
    }, true);
  }

  async isAllowed(...asked: Asked): Promise<boolean> {
    try {
      await this.checkPermission(...asked);
      return true;
    } catch (error) {
      if (error instanceof Refusal) return false;
      throw error;
    }
  }

  /** @param nodeName places the queue as if the user were connected to this member; null for the local node */
  async declareQueue(queue: Omit<DeclareQueue, 'isPassive' | 'isExclusive'>, nodeName: string | null): Promise<void> {
    const declare = (session: Session) => session.declareQueue({ ...queue, isPassive: false, isExclusive: false });
    await this.inSession(declare, { type: 'declare', queue: queue.name }, nodeName);
  }

  /** Returns the number of ready messages, or null if the queue was down or its leader's answer was lost. */
  async deleteQueue(name: string, conditions: RemoveConditions, guard: LossGuard): Promise<number | null> {
    await this.queueFor('queueForDeleting', name, 'Queue not found', { type: 'delete' });
    return this.destroy({ type: 'delete-queue', vhost: this.actor.vhost, name, conditions }, guard);
  }

  /** Removes the ready and delayed messages, and returns their number. */
  async purgeQueue(name: string, guard: LossGuard): Promise<number> {
    const { definition } = await this.queueFor('queueForReading', name, 'not_found');
    if (definition.type === 'stream') throw notSupported('queue.purge', definition);
    return (await this.destroy({ type: 'purge-queue', vhost: this.actor.vhost, name }, guard)) ?? 0;
  }

  /** The flag is in the metadata, so every leader obeys it. Returns a warning for the operator, or null. */
  async pauseQueue(name: string, isPaused: boolean): Promise<string | null> {
    const { vhost } = this.actor;
    const text = resourceText('queue', name, vhost);
    const { id, definition, settings } = await this.queueFor('queueForDeleting', name, `no ${text}`, !isPaused);
    if (isExemptFromWork(definition)) {
      const kind = definition.type === 'stream' ? 'is a stream' : 'holds the messages of a subscription';
      throw new AdminRefusal('invalid', `${text} cannot be paused: it ${kind}`);
    }
    const reply = await propose(this.last.metadata, { type: 'pause-queue', queue: { vhost, name, id }, isPaused });
    if (reply.type === 'not-found') throw new AdminRefusal('no-queue', `no ${text}`);
    return isPaused ? removalWarning(settings, 'paused queue') : null;
  }

  /** Replaces `fields` in the settings of a message group. Returns a warning for the operator, or null. */
  async changeGroup(name: string, key: string, values: unknown, fields: readonly GroupField[]): Promise<string | null> {
    const { vhost } = this.actor;
    const text = resourceText('queue', name, vhost);
    const { settings } = await this.queueFor('queueForDeleting', name, `no ${text}`);
    const group = { ...(values as object), key }; // `groupProblem` checks the values
    const problem = groupProblem(key, values, fields) ?? whyNoGroupSettings(this.last.metadata.view);
    if (problem !== null) throw new AdminRefusal('invalid', problem);
    if (settings.groups === null && Object.keys(group).length > 1) {
      throw new AdminRefusal('invalid', `${text} has no message groups: set message-group-by first`);
    }
    const reply = await propose(this.last.metadata, { type: 'change-groups', vhost, name, groups: [group], fields });
    if (reply.type === 'not-found') throw new AdminRefusal('no-queue', `no ${text}`);
    return 'paused' in group ? removalWarning(settings, 'queue') : null;
  }

  declareExchange(exchange: Omit<DeclareExchange, 'isPassive'>): Promise<void> {
    return this.inSession((session) => session.declareExchange({ ...exchange, isPassive: false }));
  }

  deleteExchange(name: string, { ifUnused }: { readonly ifUnused: boolean }, guard: LossGuard): Promise<void> {
    return this.inSession(async (session) => {
      await this.checkPermission('configure', 'exchange', name); // a refusal of the guard would reveal the count
      await this.objects.checkLoss({ type: 'delete-exchange', vhost: this.actor.vhost, name }, guard);
      await session.deleteExchange(name, ifUnused);
    });
  }

  bind(binding: BindingRequest): Promise<void> {
    return this.inSession((session) => session.bind(binding), { type: 'bind', binding });
  }

  unbind(binding: BindingRequest): Promise<void> {
    return this.inSession((session) => session.unbind(binding));
  }

  private async destroy(step: Destruction, guard: LossGuard): Promise<number | null> {
    const loss = await this.objects.checkLoss(step, guard);
    if (loss === null) return this.last.queues.destroy(step, null);
    // The leader checks again, in the step that destroys the messages. It knows nothing of the exchanges that end with it.
    const { id: queueId = -1, epoch = -1 } = loss.queues[0] ?? {};
    if (guard.until !== null && step.type === 'purge-queue' && loss.queues[0] !== undefined) {
      const mark = parseMark(loss.queues[0], guard.until);
      const countMax = guard.countMax ?? mark.count;
      return this.last.queues.destroy(step, { queueId, epoch, countMax, arrivedCount: null, mark });
    }
    const stores = loss.rows.slice(1);
    const arrivedCount = guard.until === null ? null : sumOf(loss.rows.slice(0, 1), 'total_published');
    const countMax = (guard.countMax ?? loss.count) - sumOf(stores, 'messages');
    return this.last.queues.destroy(step, { queueId, epoch, countMax, arrivedCount });
  }

  /** An operator also finds the exclusive queues of clients. @param missing the text of rabbitmqctl */
  private async queueFor(
    lookUp: 'queueForReading' | 'queueForDeleting',
    name: string,
    missing: string,
    step: CopyStep = false,
  ): Promise<LiveQueue> {
    if (this.actor.user === null) await this.checkServed(step);
    else await this.inSession((session) => session[lookUp](name), step);
    const queue = this.objects.parts.finder.find(this.actor.vhost, name);
    if (queue === null) throw new AdminRefusal('no-queue', missing);
    return queue;
  }

  private async inSession<T>(
    act: (session: Session) => T | Promise<T>,
    step: CopyStep = false,
    nodeName: string | null = null,
  ): Promise<T> {
    const node = nodeName === null ? {} : this.runningMember(nodeName);
    const session = await sessionOf(this.objects.parts.broker, this.actor, { metadata: this.last.metadata, ...node });
    await this.checkServed(step);
    return whenDecided(() => act(session));
  }

  private async checkServed(step: CopyStep): Promise<void> {
    const { vhost, mayChangeCopy } = this.actor;
    const isAllowed = typeof step === 'boolean' ? step : await this.objects.copiedVhosts.get(vhost)?.allows(step);
    if (!isAllowed && !mayChangeCopy) this.objects.checkServed(vhost);
  }

  private runningMember(name: string): Pick<NodeDefinition, 'nodeId' | 'incarnation'> {
    const { metadata, nodeId, questions } = this.objects.parts;
    const member = [...metadata.view.rows('nodes')].find((it) => it.name === name && isRunning(it, nodeId, questions));
    if (member === undefined) throw preconditionFailed(`Node ${name} could not be contacted`);
    return { nodeId: member.nodeId, incarnation: member.incarnation };
  }
}

/** Whether a change is allowed in the copy of a virtual host, or the step about which the copy decides. */
type CopyStep = RedeclarationStep | boolean;

/** Returns the warning for a pause, during which these limits still apply. */
function removalWarning({ messageTtlMs, maxLength, maxBytes }: QueueSettings, subject: string): string | null {
  const limits = Object.entries({ 'message-ttl': messageTtlMs, 'max-length': maxLength, 'max-length-bytes': maxBytes })
    .filter(([, value]) => value !== null)
    .map(([key, value]) => `${key} ${value}`);
  if (limits.length === 0) return null;
  return `Warning: the ${subject} still removes or refuses messages because of ${limits.join(', ')}`;
}
