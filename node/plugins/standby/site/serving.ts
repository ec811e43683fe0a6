/** Answers the calls of the other site. On the first site, such a call runs the rounds, and may close the site for a switch. */
import type { Socket } from 'node:net';
import { countVisit } from '../../../../cluster/metadata/site.ts';
import { GuardedListener } from '../../../../cluster/transport/peer/guarded-listener.ts';
import { encryptAsServer } from '../../../../cluster/transport/shared-key-tls.ts';
import { InvariantViolation } from '../../../../proto/base/invariant.ts';
import { errorText } from '../../../../proto/base/text/error-text.ts';
import type { CursorRows, FollowRequest, SiteNews } from '../../../../proto/standby/calls.ts';
import { AdminRefusal } from '../../../base/admin-refusal.ts';
import { StartError } from '../../../base/start-error.ts';
import { SystemTimers } from '../../../base/timers.ts';
import { names } from '../../../base/words.ts';
import { copiedQueues } from '../copied.ts';
import type { FeedAnswer, FeedQuestion, Feeds } from '../source/feeds.ts';
import { Rounds } from '../source/rounds.ts';
import { CONNECT_MS, Link } from './link.ts';
import { ACCEPT, lossesOf } from './losses.ts';
import type { Site } from './site.ts';

const ROUND_MS = 500;
const SKIP_MS = 60_000;
/** The standby notices older data of this site if they are at least this much older. */
const VISIT_MS = 10_000;
const STRANGERS_MAX = 32;

export interface ServingParts {
  readonly site: Site;
  readonly feeds: Feeds;
  /** Resolves with the cursors that the copy had at the takeover, if this node has stored it. */
  finalCursors(caller: SiteNews): Promise<CursorRows | null>;
}

export class Serving {
  private readonly parts: ServingParts;
  private current: { readonly link: Link; readonly rounds: Rounds } | null = null;
  private retiring: Promise<string | null> | null = null;

  constructor(parts: ServingParts) {
    this.parts = parts;
    parts.site.node.metadata.subscribe({ onChanges: (changes) => this.current?.rounds.rows.onChanges(changes) });
  }

  /** @throws StartError if the port is taken */
  async listen(key: Uint8Array): Promise<GuardedListener> {
    const { node, settings } = this.parts.site;
    const listener = await GuardedListener.listen({
      ...settings.listener,
      bounds: { connectionsMax: STRANGERS_MAX, provingMs: CONNECT_MS },
      onCrowd: (max) => node.log.warn(`more than ${max} connections to standby.listener have not authenticated`),
      onFault: (error) => node.log.error(`standby.listener has failed: ${errorText(error)}`),
    }).catch((error: unknown) => {
      throw new StartError(`standby.listener: ${errorText(error)}`);
    });
    listener.serve((socket) => {
      const address = `${socket.remoteAddress}:${socket.remotePort}`;
      const onSecured = (secured: Socket): Promise<void> => {
        listener.admit(address);
        return this.serve(secured);
      };
      void encryptAsServer(socket, [key]).then(onSecured, () => socket.destroy()); // a stranger
    });
    return listener;
  }

  private async serve(socket: Socket): Promise<void> {
    const { site } = this.parts;
    using link = new Link(socket);
    try {
      const { site: caller, wants } = await link.expect('hello');
      if (this.isNamed(caller)) site.onNews(caller);
      if (wants !== 'status') await site.node.metadata.catchUp();
      const welcome = { type: 'welcome', site: site.news() } as const;
      if (wants === 'status') return await link.finish(welcome);
      link.tell(welcome);
      await this.checkCaller(caller);
      if (wants === 'cursors')
        return await link.finish({ type: 'cursors', cursors: await this.parts.finalCursors(caller) });
      site.checkFeature();
      await this.runRounds(link, caller, welcome.site, await link.expect('follow'));
    } catch (error) {
      // A refusal, or a fault of the link or the other site. Neither may stop this one.
      if (error instanceof InvariantViolation) throw error;
      if (error instanceof AdminRefusal) await link.finish({ type: 'refused', reason: error.message });
      else if (!site.signal.aborted)
        site.node.log.info(`a connection of the other site has ended: ${errorText(error)}`);
    }
  }

  /** The secret is not enough, because a test cluster or a former standby may have it too. */
  private isNamed({ clusterId }: SiteNews): boolean {
    return this.parts.site.other?.news.clusterId === clusterId;
  }

  /** @throws AdminRefusal */
  private async checkCaller(caller: SiteNews): Promise<void> {
    const { site } = this.parts;
    if (this.isNamed(caller) || (await site.ask())?.clusterId === caller.clusterId) return;
    const reason = site.problem ?? 'another cluster answers there';
    throw new AdminRefusal('no-peer', `the caller is not at the addresses in standby.other_site: ${reason}`);
  }

  private async runRounds(
    link: Link,
    caller: SiteNews,
    { generation }: SiteNews,
    request: FollowRequest,
  ): Promise<void> {
    const { site } = this.parts;
    const { broker, metadata, clock, log } = site.node;
    const send: Rounds['send'] = async (head, body) => {
      // The rounds of a site that is being emptied would empty the copy.
      if (!['active', 'closing', 'retired'].includes(site.role))
        throw new AdminRefusal('invalid', `its role is '${site.role}'`);
      // The standby learns the generation when it connects, and its takeover must exceed it.
      if (site.role === 'active' && site.record.generation !== generation)
        throw new AdminRefusal('changed', 'it has a new generation');
      await link.send(head, body);
    };
    const ask = (nodeId: string, question: FeedQuestion) => this.askFeed(nodeId, question);
    const parts = { broker, metadata, timers: new SystemTimers(), roundMs: ROUND_MS, skipMs: SKIP_MS, ask, send };
    const rounds = new Rounds(parts, request);
    this.current?.link[Symbol.dispose]();
    this.current = { link, rounds };
    log.info('the standby has connected');
    link.startBeats(() => clock.wallMs());
    const listen = async (): Promise<never> => {
      for (;;) {
        const { head } = await link.next();
        if (head.type === 'beat') rounds.onStandbyTime(head.timeMs);
        if (head.type === 'scans') rounds.onScanRequests(head.requests);
        if (head.type !== 'retire') continue;
        this.retiring ??= this.retire(caller, request, head.acceptsLoss)
          .catch(errorText)
          .finally(() => (this.retiring = null));
        void this.retiring.then((reason) => reason !== null && link.tell({ type: 'stays', reason }));
      }
    };
    // A fault: there is no majority. The next visit counts again.
    const visit = (): void => void metadata.propose(countVisit(metadata.view)).catch(() => {});
    const visits = setInterval(visit, VISIT_MS).unref();
    visit();
    try {
      await Promise.race([rounds.run(), listen()]);
    } finally {
      clearInterval(visits);
      if (this.current?.link === link) this.current = null;
    }
  }

  private async askFeed(nodeId: string, question: FeedQuestion): Promise<FeedAnswer | null> {
    const { node } = this.parts.site;
    if (nodeId === node.nodeId) return this.parts.feeds.answer(question);
    return (await node.questions?.ask(nodeId, { about: 'standby', ask: 'feed', question })) ?? null;
  }

  /** Resolves with null when the site has retired, or with the reason why it stays active. */
  private async retire(caller: SiteNews, { exclude }: FollowRequest, acceptsLoss: boolean): Promise<string | null> {
    const { site } = this.parts;
    const check = async (): Promise<string | null> => {
      const losses = acceptsLoss ? null : await lossesOf(site.node, copiedQueues(exclude));
      return (
        losses &&
        `the standby lacks ${losses}, which are transient, excluded, or dead letters without a route. ${ACCEPT}`
      );
    };
    if (site.record.role === 'active') {
      const early = await check();
      if (early !== null) return early;
      if (site.record.role === 'active') await site.put({ ...site.record, role: 'closing' });
    }
    if (site.record.role !== 'closing') return null;
    const open = await site.whenClosed();
    // Clients may have published until they were closed.
    const reason = open.length > 0 ? `${names(open)} did not close all clients and tasks in time` : await check();
    const { record } = site;
    if (record.role !== 'closing') return null;
    if (reason !== null) await site.put({ ...record, role: 'active' });
    else await site.put({ role: 'retired', generation: record.generation + 1, partner: caller.clusterId });
    return reason;
  }
}
