/**
 * Plays an installation on running nodes, and returns the complaints of its applications.
 *
 *   1. All applications declare their objects.
 *   2. The lasting ones start: those with workers that are slow, busy or stuck, for example. The broker comes to rest.
 *   3. The other applications run to their end.
 *   4. The lasting ones become quick, and run to their end.
 *
 * A step ends as soon as its applications are through, or when none of them has progressed for a while. All
 * times are those of the probe's clock.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { Clients } from './clients.ts';
import { OTHER_SITE, preparationOf, publishersVhostOf, SHARED_EXCHANGE } from './definitions.ts';
import { type Installation, isLasting } from './installation.ts';
import type { Complaint } from './judgement.ts';
import type { Nodes } from './nodes.ts';
import { Probe } from './probe.ts';
import { RunningApplication } from './running-application.ts';

/** The broker is at rest after this time without progress. */
const REST_MS = 400;
/** Servers that follow the pace of a slow client do not come to rest, so the play waits only this long for them. */
const REPLYING_MS_MAX = 4000;
/** The time without a beat after which the nodes count as hung. */
const SILENCE_MS_MAX = 90_000;
const LOOK_MS = 5;

/** @param patienceMs an application is starved after this time without progress */
export async function play(installation: Installation, nodes: Nodes, patienceMs: number): Promise<Complaint[]> {
  const clients = new Clients();
  const probe = new Probe();
  const all = installation.applications.map(
    (application) => new RunningApplication(application, nodes, clients, probe),
  );
  try {
    await nodes.api('POST', 'definitions', preparationOfAll(installation));
    await probe.start(nodes, clients);
    await new Play(all, probe, patienceMs).run();
  } catch (error) {
    // A fault: the operator's import was refused, or the nodes do not answer.
    for (const application of all) application.complain('refused', nodes.ending ?? String(error));
  }
  for (const application of all) application.end();
  probe.end();
  clients.end();
  const alarm = probe.alarm === null ? '' : `; a node had the alarm "${probe.alarm}"`;
  return all.flatMap(({ complaint }) => (complaint === null ? [] : [{ ...complaint, text: complaint.text + alarm }]));
}

/** Deletes all that a play has created, so that the nodes can be used again. */
export async function clear(installation: Installation, nodes: Nodes): Promise<void> {
  // A link is deleted with its vhost, while it can still reach the other site.
  for (const vhost of vhostsOf(installation)) await nodes.api('DELETE', `vhosts/${vhost}`);
  await nodes.api('POST', 'users/bulk-delete', { users: installation.applications.map(({ name }) => name) });
}

function vhostsOf({ applications }: Installation): string[] {
  const hasLink = applications.some((application) => publishersVhostOf(application) === OTHER_SITE);
  return [...new Set(applications.map(({ vhost }) => vhost)), ...(hasLink ? [OTHER_SITE] : [])];
}

function preparationOfAll(installation: Installation) {
  const vhosts = vhostsOf(installation);
  const parts = installation.applications.map(preparationOf);
  return {
    vhosts: vhosts.map((name) => ({ name })),
    users: parts.flatMap(({ users }) => users),
    permissions: [
      ...vhosts.map((vhost) => ({ user: 'guest', vhost, configure: '.*', write: '.*', read: '.*' })),
      ...parts.flatMap(({ permissions }) => permissions),
    ],
    topic_permissions: parts.flatMap(({ topic_permissions }) => topic_permissions),
    policies: parts.flatMap(({ policies }) => policies),
    exchanges: [
      ...vhosts.map((vhost) => ({ vhost, name: SHARED_EXCHANGE, type: 'topic', durable: true })),
      ...parts.flatMap(({ exchanges }) => exchanges),
    ],
  };
}

type Player = Pick<
  RunningApplication,
  'application' | 'progress' | 'complaint' | 'complain' | 'onError' | 'deploy' | 'start' | 'finish' | 'release'
>;

export class Play {
  private readonly all: readonly Player[];
  private readonly probe: Pick<Probe, 'nowMs' | 'failure'>;
  private readonly patienceMs: number;
  /** The applications whose latest step has not ended. */
  private readonly busy = new Set<Player>();

  constructor(all: readonly Player[], probe: Play['probe'], patienceMs: number) {
    this.all = all;
    this.probe = probe;
    this.patienceMs = patienceMs;
  }

  async run(): Promise<void> {
    const lasting = this.all.filter(({ application }) => isLasting(application));
    const others = this.all.filter((player) => !lasting.includes(player));
    for (const player of others) player.release();
    await this.step(this.all, (player) => player.deploy());
    await this.step(lasting, (player) => player.start());
    await this.awaitRest(lasting);
    await this.step(others, (player) => player.start().then(() => player.finish()));
    for (const player of lasting) player.release();
    await this.step(lasting, (player) => player.finish());
  }

  private awaitRest(lasting: readonly Player[]): Promise<void> {
    const endMs = this.probe.nowMs + REPLYING_MS_MAX;
    const willRest = ({ application: { publishers, replies } }: Player): boolean =>
      !publishers.isSteady && (replies === null || this.probe.nowMs < endMs);
    return this.watch(() => lasting.filter(willRest), REST_MS);
  }

  /** An application with a complaint takes no further step. */
  private async step(players: readonly Player[], act: (player: Player) => Promise<void>): Promise<void> {
    for (const player of players.filter(({ complaint }) => complaint === null)) {
      this.busy.add(player);
      void act(player)
        .catch((error) => player.onError(error))
        .finally(() => this.busy.delete(player));
    }
    const waiting = () => players.filter((player) => this.busy.has(player) && player.complaint === null);
    await this.watch(waiting, this.patienceMs);
    for (const player of waiting()) player.complain('starved', 'it gets nothing more');
  }

  /** Waits until no application is left, or until those that are left have not progressed for `quietMs`. */
  private async watch(left: () => readonly Player[], quietMs: number): Promise<void> {
    const { probe } = this;
    let progress = -1;
    let progressMs = probe.nowMs;
    let beatMs = probe.nowMs;
    let silentMs = 0;
    while (left().length > 0) {
      const sum = left().reduce((sum, player) => sum + player.progress, 0);
      if (sum !== progress) progressMs = probe.nowMs;
      progress = sum;
      if (probe.nowMs - progressMs >= quietMs) return;
      // The time is counted in steps, so a stall of this process does not use it up.
      silentMs = probe.nowMs === beatMs ? silentMs + LOOK_MS : 0;
      beatMs = probe.nowMs;
      if (probe.failure !== null) throw new Error(`the probe has failed: ${probe.failure}`);
      if (silentMs > SILENCE_MS_MAX) throw new Error('the nodes do not answer the probe');
      await delay(LOOK_MS);
    }
  }
}
