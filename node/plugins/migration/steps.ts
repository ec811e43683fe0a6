/** The steps of a migration. They only read and change its stored state, so any node can run or repeat each of them. */

import { setTimeout as delay } from 'node:timers/promises';
import type { Command } from '../../../cluster/metadata/commands.ts';
import { rowKey } from '../../../cluster/metadata/definitions.ts';
import { BEHAVIOUR_PARAMETER } from '../../../cluster/metadata/quorum-behaviour.ts';
import { errorText } from '../../../proto/base/text/error-text.ts';
import { propose } from '../../admin/metadata-proposer.ts';
import { AdminRefusal } from '../../base/admin-refusal.ts';
import type { OperationCall } from '../../plugin-api/index.ts';
import type { ServedNode } from '../../plugin-host/built-in.ts';
import { closeSource, lastNotes, type Released, release, reopenSource } from './afterwards.ts';
import { accessTo, type Checked, check, type Given, type GivenUrls, type Report } from './check.ts';
import { Copy } from './copy.ts';
import { Ender, type Ending, type EndRequest, type Left } from './ending.ts';
import { addressesOf, type SourceCluster } from './failover.ts';
import { type Item, itemsOf, typeOf } from './items.ts';
import { limitsOf, OTHER_LIMITS, OTHER_LIMITS_REMEDY } from './limits.ts';
import { clusterOf, greetingOf, hostOfNode, isSameCluster } from './nodes.ts';
import {
  type Access,
  allStored,
  type QueueName,
  quotedName,
  RELAYING,
  SWITCHED,
  stored,
  storing,
  type Wish,
} from './plan.ts';
import type { Relays } from './relays.ts';
import { dropsUnacknowledged, findingOf, isDelayQueue, NAMES_MAX, setsBehaviour } from './review.ts';
import { MigrationFault, Source } from './source.ts';
import { type Status, statusOf } from './status.ts';
import { clientsOfWarren } from './usage.ts';

const DELAY_QUEUES_MAX = 1000;
const UNAVAILABLE = ['down', 'crashed', 'stopped', 'minority'];
const POLL_MS = 100;
/** A call waits this long for the tasks. A forced one gives up when no message has moved meanwhile. */
const WAIT_MS = 2000;
const FORCED_MS = 10_000;
/** An operation must end within 30 s. */
const CALL_MS = 27_000;
const LAST_RESORT = 'If you cannot change that broker, stop it: --force then leaves its messages there.';
const NO_WAY_BACK =
  'Outdated limits on the old broker could drop messages. Correct the cause, or stay on Warren with finish --force.';
const NO_REDELIVERY =
  'With their delivery limit of 0, these queues would drop what their consumers hold. Raise it, or stop the consumers.';
const NOTHING: Left = { applications: [], waiting: [], unknown: [], advice: [] };
const PLAIN: Wish = { side: 'warren', isOrdered: true, isForced: false, delayQueues: [] };

export interface StepInput extends Readonly<Record<`${keyof GivenUrls}_url` | 'only_vhost', string | null>> {
  readonly step: string;
  readonly url: string;
  readonly force: boolean;
  readonly close: boolean;
  readonly allow_plain_text: boolean;
  readonly unordered: boolean;
}

export class Steps {
  private readonly node: ServedNode;
  private readonly relays: Relays;

  constructor(node: ServedNode, relays: Relays) {
    this.node = node;
    this.relays = relays;
  }

  async run(input: StepInput, call: OperationCall): Promise<Report | Ending | Released> {
    const { step, url, only_vhost: vhost, force: isForced, close: isClosing, unordered } = input;
    const given = {
      amqp: input.amqp_url,
      mqtt: input.mqtt_url,
      stomp: input.stomp_url,
      allowsPlainText: input.allow_plain_text,
    };
    try {
      await this.node.metadata.catchUp();
      if (isClosing && (step !== 'finish' || vhost !== null))
        throw new MigrationFault('--close: expected migrate finish without -p.');
      if (step === 'release') return await release(this.node, vhost);
      if (step === 'check') return await this.check(url, given);
      if (step === 'start') return await this.start(url, given);
      if (step !== 'finish' && step !== 'abort')
        throw new MigrationFault('step: expected check, start, finish, abort or release');
      return await this.end({
        side: step === 'abort' ? 'source' : 'warren',
        vhost,
        isForced,
        isClosing,
        isOrdered: !unordered,
      });
    } catch (error) {
      if (error instanceof MigrationFault) call.refuse(error.message);
      if (!(error instanceof AdminRefusal)) throw error;
      const advice =
        error.kind === 'bad-definitions' ? 'Change these on one of the brokers, and repeat the command; ' : '';
      return call.refuse(advice + error.message);
    }
  }

  status(): Promise<Status> {
    return statusOf(this.node, this.relays);
  }

  /** Without a URL, checks the broker of the running migration. */
  private async check(url: string, given: Given): Promise<Report> {
    const access =
      (url === '' && stored(this.node.metadata.view, 'access')) ||
      (await accessTo(this.node, this.sourceAt({ url }), given));
    return (await check(this.node, this.sourceAt(access), access)).report;
  }

  private async start(url: string, given: Given): Promise<Report> {
    const { node } = this;
    const { view } = node.metadata;
    const source = this.sourceAt({ url });
    const running = stored(view, 'access');
    const cluster = await clusterOf(source);
    const isKnown = await this.isKnown(cluster, running);
    if (running !== null && !isKnown) {
      throw new MigrationFault(
        `A migration from ${this.sourceAt(running).shown} is running: finish or abort it first.`,
      );
    }
    const access = await accessTo(node, source, given, running?.targets);
    if (!isKnown) {
      const kinds = ['progress', 'copied', 'closed'] as const;
      await this.store(kinds.flatMap((kind) => [...allStored(view, kind).keys()].map((id) => storing(kind, id, null))));
    }
    await reopenSource(node, source);
    // A virtual host that was deleted in Warren, as after a rehearsal, begins again.
    const deleted = [...allStored(view, 'progress').keys()].filter((vhost) => view.get('vhosts', vhost) === null);
    const rows = deleted.flatMap((id) => (['progress', 'wish'] as const).map((kind) => ({ kind, id })));
    await this.store(
      rows.filter(({ kind, id }) => stored(view, kind, id)).map(({ kind, id }) => storing(kind, id, null)),
    );
    const checked = await check(node, this.sourceAt(access), access);
    refuseLoss(
      checked.limits.map(({ text }) => text),
      `${OTHER_LIMITS} ${OTHER_LIMITS_REMEDY}`,
    );
    await this.copy(this.sourceAt(access), access, checked);
    await this.store([storing('cluster', '', cluster)]);
    if (setsBehaviour(checked.behaviour, view)) {
      await node.operations.parameters.setGlobal(BEHAVIOUR_PARAMETER, JSON.stringify(checked.behaviour));
    }
    const served = findingOf(
      'differs',
      checked.vhosts.filter((it) => stored(view, 'progress', it)?.phase === 'serving').map((it) => `'${it}'`),
      'Warren is already in charge of these virtual hosts. It serves their clients, and takes what arrives on the old broker.',
      'To relay one again, use migrate abort. After a rehearsal, delete it in Warren and repeat this command.',
    );
    const shadowed = findingOf(
      'differs',
      this.withOtherPolicy(checked).map(({ text }) => text),
      'These queues have another policy in Warren. Only one policy applies to a queue.',
      'Give the policies different priorities, or merge their keys.',
    );
    return { ...checked.report, findings: [...served, ...shadowed, ...checked.report.findings] };
  }

  /** Returns whether the running or last migration has this source, perhaps with the URL of another node. */
  private async isKnown(cluster: SourceCluster, running: Access | null): Promise<boolean> {
    const { view } = this.node.metadata;
    const url = running === null ? stored(view, 'source') : this.sourceAt(running).shown;
    if (url === null || url === cluster.url) return url !== null;
    // Version 0.12 stores only the URL.
    const noted = stored(view, 'cluster');
    const known = noted?.url === url ? noted : running && (await clusterOf(this.sourceAt(running)).catch(() => null));
    if (known !== null) return isSameCluster(known, cluster);
    const { hostname } = new URL(url);
    return hostname !== 'localhost' && cluster.nodes.map(hostOfNode).includes(hostname);
  }

  /** Begins to relay the new virtual hosts, and copies the definitions of all that the old broker still serves. */
  private async copy(source: Source, access: Access, { vhosts, items, live }: Checked): Promise<void> {
    const { node } = this;
    const { view } = node.metadata;
    const commands = [storing('access', '', access), storing('source', '', source.shown)];
    let isAnyServed = false;
    for (const vhost of vhosts) {
      const progress =
        stored(view, 'progress', vhost) ?? ((await this.isSwitched(source, vhost)) ? SWITCHED : RELAYING);
      if (stored(view, 'progress', vhost) === null) commands.push(storing('progress', vhost, progress));
      isAnyServed ||= progress.phase === 'serving';
      if (progress.phase !== 'serving' || stored(view, 'wish', vhost) !== null) continue;
      commands.push(storing('wish', vhost, PLAIN));
    }
    if (stored(view, 'access') === null && !isAnyServed) commands.push(storing('unused', '', true));
    else if (isAnyServed && stored(view, 'unused')) commands.push(storing('unused', '', null));
    // A client that Warren served before its virtual host is relayed would leave messages here.
    await this.store(commands);
    // The policies come first, so that each queue has its replicas before its first message.
    await new Copy(node, null, items).toWarren();
    const lasting = items.filter(({ kind, json }) => kind !== 'queues' || json['auto_delete'] !== true);
    for (const vhost of vhosts) {
      if (stored(view, 'progress', vhost)?.phase !== 'closing') await new Copy(node, vhost, lasting).toWarren(live);
    }
  }

  /** Recognises a virtual host whose migration has left no record: it has all its queues and clients on Warren. */
  private async isSwitched(source: Source, vhost: string): Promise<boolean> {
    const { node } = this;
    if ((await clientsOfWarren(node, vhost)).length === 0 || (await source.tracked(vhost)).length > 0) return false;
    const queues = itemsOf(await source.definitions(vhost)).filter(({ kind }) => kind === 'queues');
    const exists = (name: unknown) => node.metadata.view.get('queues', rowKey(vhost, String(name))) !== null;
    return queues.length > 0 && queues.every(({ json }) => exists(json['name']));
  }

  /** `isTie` is true if both policies come from the old broker, which chooses otherwise between equal priorities. */
  private withOtherPolicy({ live, items }: Checked) {
    const { metadata, policies } = this.node;
    return live.flatMap((queue) => {
      const { vhost, name, policy } = queue;
      const row = metadata.view.get('queues', rowKey(vhost, name));
      const here = row === null ? null : policies.namesOfQueue(row).policy;
      if (here === null || here.name === policy) return [];
      if (!policy) {
        const isLimited = !items.some(isCopyOf(vhost, here.name)) && limitsOf(here, typeOf(queue)) !== '';
        return isLimited
          ? [{ vhost, isTie: false, text: `${quotedName(queue)} ('${here.name}' instead of none)` }]
          : [];
      }
      const isCopy = items.some(isCopyOf(vhost, here.name));
      const isTie = isCopy && metadata.view.get('policies', rowKey(vhost, policy))?.priority === here.priority;
      return [{ vhost, isTie, text: `${quotedName(queue)} ('${here.name}' instead of '${policy}')` }];
    });
  }

  /** Hands virtual hosts to one broker, and ends the migration when nothing is left on the other. */
  private async end(request: EndRequest): Promise<Ending> {
    const { node } = this;
    const access = stored(node.metadata.view, 'access');
    if (access === null) return { state: 'none', ...NOTHING };
    const lastMs = performance.now() + CALL_MS;
    const source = this.sourceAt(access);
    const ender = new Ender(node, this.relays, source, access, request);
    const errors: string[] = [];
    const tolerated = (error: unknown): null => {
      if (!request.isForced || !(error instanceof MigrationFault)) throw error;
      if (!errors.includes(error.message)) errors.push(error.message);
      return null;
    };
    // --close takes two calls: the first closes the empty broker, and the second finds it still empty.
    const isClosed = () => allStored(node.metadata.view, 'closed').size > 0;
    const wasClosed = request.isClosing && isClosed();
    if (wasClosed) await closeSource(node, source, ender.vhosts());
    else await reopenSource(node, source).catch(tolerated);
    let isUnchecked = false;
    const prepared = await this.prepare(request, source, access, ender).catch(async (error: unknown) => {
      tolerated(error);
      await checkMayLeave(source, request, errorText(error));
      isUnchecked = true;
      return null;
    });
    if (prepared?.refusal && !request.isForced) return prepared.refusal;
    // Unchecked limits could drop the moved messages, so none moves, even if the old broker returns meanwhile.
    if (!isUnchecked) await this.storeWishes(request, ender.vhosts(), prepared?.delayQueues ?? []);
    const before = await ender.inTasks();
    const waitMs = isUnchecked ? 0 : request.isForced ? FORCED_MS : WAIT_MS;
    const endMs = Math.min(performance.now() + waitMs, lastMs);
    let now = before;
    for (; !now.isIdle && performance.now() < endMs; now = await ender.inTasks()) await delay(POLL_MS);
    const isStalled = request.isForced && now.messages >= before.messages && now.moved === before.moved;
    const { waiting, unknown, advice } = now;
    if (!now.isIdle && !isStalled) {
      await reopenSource(node, source); // a task may need a new connection
      return { state: 'running', applications: [], waiting, unknown, advice, errors: now.errors, moved: now.total };
    }
    const counted = await ender.left(lastMs);
    // A message that a task has taken meanwhile is in neither count.
    await node.metadata.catchUp();
    const after = await ender.inTasks();
    const isQuiet = after.isIdle && after.moved === now.moved;
    const running: Ending = { state: 'running', ...counted, moved: after.total };
    if (!(isQuiet && isNothing(counted)) && !request.isForced) return reopenSource(node, source).then(() => running);
    if (request.isClosing && !wasClosed) {
      await closeSource(node, source, ender.vhosts());
      if (isClosed() && !request.isForced) return running;
    }
    const left = {
      ...counted,
      waiting: counted.waiting.length > 0 ? counted.waiting : after.waiting,
      unknown: [...new Set([...counted.unknown, ...after.unknown])],
      moved: after.total,
    };
    if (!isQuiet && isNothing(left))
      left.unknown.push('The cutover had not come to rest, and may have missed messages.');
    errors.push(...after.errors);
    if (request.vhost !== null) return { state: 'switched', ...left, errors };
    await ender.cleanUp().catch(tolerated);
    await this.store(ender.lastCommands());
    return { state: 'ended', ...left, errors, notes: lastNotes(node, request) };
  }

  /** Copies the definitions that can be copied beforehand, and finds what speaks against a cutover. No client notices it. */
  private async prepare({ side }: EndRequest, source: Source, access: Access, ender: Ender) {
    const { node } = this;
    const turning = () => new Set(ender.vhosts().filter((vhost) => this.isTurning(vhost, side)));
    if (turning().size === 0) return null;
    if (side === 'source') {
      const served = [...turning()].filter((it) => stored(node.metadata.view, 'progress', it)?.phase === 'serving');
      if (served.length === 0) return null;
      const all = await source.definitions();
      await new Copy(node, null, itemsOf(all)).toSource(source, new Set(served), all.rabbit_version);
      return null;
    }
    const checked = await check(node, source, access);
    const due = turning();
    const isDue = ({ vhost }: { vhost: string }): boolean => due.has(vhost);
    const limited = checked.limits.filter(isDue).map(({ text }) => text);
    refuseLoss(limited, `${OTHER_LIMITS} ${OTHER_LIMITS_REMEDY} ${LAST_RESORT}`);
    refuseLoss(checked.live.filter(isDue).filter(dropsUnacknowledged).map(quotedName), NO_REDELIVERY);
    await this.copy(source, access, checked);
    const [vhosts, clients] = [turning(), await ender.clients()];
    const own = <Each extends { vhost: string }>(all: readonly Each[]) => all.filter(({ vhost }) => vhosts.has(vhost));
    const [applications, live] = [own(clients.applications), own(checked.live)];
    const alarm = node.broker.alarms.reason ?? node.broker.peerAlarms.firstAlarm;
    await this.relaxConverted(live);
    const errors = [
      ...(alarm === null ? [] : [`Warren is ${alarm}, and would take no message`]),
      ...own(clients.relayed).flatMap(({ name, user, problem }) =>
        problem ? `${name} (user '${user}'): ${problem}` : [],
      ),
      ...own(this.withOtherPolicy(checked)).flatMap(({ isTie, text }) => (isTie ? `${text}: equal priorities` : [])),
      ...live
        .filter(({ state = '' }) => UNAVAILABLE.includes(state))
        .map((it) => `${quotedName(it)} ${it.state === 'minority' ? 'has no majority' : `is ${it.state}`}`),
    ];
    const refusal: Ending = { state: 'running', ...NOTHING, applications, errors, is_refused: true };
    return { refusal: applications.length + errors.length > 0 && refusal, delayQueues: live.filter(isDelayQueue) };
  }

  /** Lets the applications go on declaring a queue as a classic one if it is a quorum queue here. */
  private async relaxConverted(live: Checked['live']): Promise<void> {
    const { metadata, config, broker } = this.node;
    const converted = live.flatMap((it) => {
      const copy = metadata.view.get('queues', rowKey(it.vhost, it.name));
      return typeOf(it) === 'classic' && copy?.type === 'quorum' ? copy : [];
    });
    if (converted.length === 0 || config.values.isRedeclarationRelaxed) return;
    const earlier = (stored(metadata.view, 'converted') ?? []).filter((id) => broker.topology.queuesById.has(id));
    await this.store([storing('converted', '', [...new Set([...earlier, ...converted.map(({ id }) => id)])])]);
  }

  /** A changed wish restarts its task, so a repeated command changes it only to give up the order. */
  private async storeWishes(request: EndRequest, vhosts: readonly string[], delayQueues: readonly QueueName[]) {
    const { side, isOrdered, isForced } = request;
    if (side === 'warren' && stored(this.node.metadata.view, 'unused')) await this.store([storing('unused', '', null)]);
    for (const vhost of vhosts) {
      const givesUpOrder = !isOrdered && stored(this.node.metadata.view, 'wish', vhost)?.isOrdered === true;
      if (!this.isTurning(vhost, side) && !givesUpOrder) continue;
      const names = delayQueues.filter((queue) => queue.vhost === vhost).map(({ name }) => name);
      await this.store([
        storing('wish', vhost, { side, isOrdered, isForced, delayQueues: names.slice(0, DELAY_QUEUES_MAX) }),
      ]);
    }
  }

  private isTurning(vhost: string, side: Wish['side']): boolean {
    return (stored(this.node.metadata.view, 'wish', vhost)?.side ?? 'source') !== side;
  }

  private sourceAt(access: Access | Pick<Access, 'url'>): Source {
    return new Source(this.node, this.relays.failover, access);
  }

  private async store(commands: readonly Command[]): Promise<void> {
    if (commands.length > 0) await propose(this.node.metadata, { type: 'batch', commands });
  }
}

/** @throws AdminRefusal, which `--force` does not tolerate: it may leave messages behind, but not drop them */
function refuseLoss(queues: readonly string[], reason: string): void {
  if (queues.length === 0) return;
  const more = queues.length > NAMES_MAX ? ` and ${queues.length - NAMES_MAX} more` : '';
  throw new AdminRefusal('invalid', `${queues.slice(0, NAMES_MAX).join(', ')}${more}: ${reason}`);
}

/**
 * An old broker that cannot be checked gets no messages. It is left only when it is gone, and then as a whole.
 * @throws MigrationFault
 */
async function checkMayLeave(source: Source, { side, vhost }: EndRequest, fault: string): Promise<void> {
  if (side === 'source') throw new MigrationFault(`${fault} ${NO_WAY_BACK}`);
  const { amqp, nodes } = source.targets!;
  const greetings = addressesOf(amqp, 'amqp', nodes).map(({ url }) => greetingOf(source, url).catch(() => null));
  if ((await Promise.all(greetings)).some((it) => it !== null && !it.isOwn)) {
    throw new MigrationFault(
      `${fault} The old broker still runs, and unchecked limits could drop messages. ${LAST_RESORT}`,
    );
  }
  if (vhost !== null) throw new MigrationFault(`${fault} To end the migration without the old broker, omit -p.`);
}

function isCopyOf(vhost: string, policy: string): (item: Item) => boolean {
  return (it) => it.kind === 'policies' && it.vhost === vhost && it.json['name'] === policy;
}

function isNothing({ applications, waiting, unknown }: Left): boolean {
  return applications.length + waiting.length + unknown.length === 0;
}
