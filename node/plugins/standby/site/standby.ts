/** Starts the parts of a node that knows another site, and keeps its view of both sites current. */
import { setTimeout as pause } from 'node:timers/promises';
import { readCookieFile } from '../../../../cluster/transport/cookie.ts';
import { errorText } from '../../../../proto/base/text/error-text.ts';
import type { Report, ReportAnswer } from '../../../admin/peers/peer-questions.ts';
import { StartError } from '../../../base/start-error.ts';
import { SystemTimers } from '../../../base/timers.ts';
import { within } from '../../../base/within.ts';
import type { BuiltInHost, ServedNode } from '../../../plugin-host/built-in.ts';
import type { StandbySettings } from '../settings.ts';
import { type FeedQuestion, Feeds } from '../source/feeds.ts';
import { ScanPace } from '../source/scan-pace.ts';
import { CopyFolder } from './copy-folder.ts';
import { type CopyStatus, Keeper } from './keeper.ts';
import { CONNECT_MS } from './link.ts';
import { Serving } from './serving.ts';
import { Site } from './site.ts';
import { hasCopy, type KnownCopy, lagMsOf, metricsOf, type Status, statusOf, WATCH_MS } from './status.ts';
import { Steps } from './steps.ts';

/** The memory of a node for the changes that the standby has not got yet. */
const KEPT_BYTES_MAX = 48 * 1024 * 1024;
/** A recorded handshake would let an attacker try all short secrets. */
const SECRET_CHARACTERS_MIN = 20;

export class Standby {
  readonly site: Site;
  readonly keeper: Keeper;
  readonly steps: Steps;
  private readonly feeds: Feeds;
  private known: KnownCopy | null = null;

  private constructor(site: Site) {
    const { broker, stores } = site.node;
    const pace = new ScanPace(() => broker.alarms.isRaised('memory'));
    this.site = site;
    this.feeds = new Feeds({
      broker,
      timers: new SystemTimers(),
      keptBytesMax: KEPT_BYTES_MAX,
      paced: (read) => pace.run(read),
    });
    this.keeper = new Keeper(site, stores.dataDir === null ? null : new CopyFolder(stores.dataDir));
    this.steps = new Steps(site, () => this.askKeeper());
    site.copyNews = () => ({ lagMs: lagMsOf(this.known), skippedCount: this.known?.status.skippedCount ?? 0 });
  }

  /** Resolves when the node may accept clients. @throws StartError */
  static async start(node: ServedNode, host: BuiltInHost, settings: StandbySettings): Promise<Standby> {
    const key = await readKey(settings);
    const stopping = new AbortController();
    const site = new Site(node, settings, key, stopping.signal);
    const standby = new Standby(site);
    const { feeds, keeper } = standby;
    host.onStop(async () => {
      stopping.abort();
      feeds.stop();
      await keeper.stop();
    });
    const listener = await new Serving({ site, feeds, finalCursors: (caller) => keeper.finalCursors(caller) }).listen(
      key,
    );
    host.onStop(() => listener.stop());
    const port = { interface: settings.listener.host ?? '[::]', port: listener.port };
    node.frontEnds.ports.add({ status: () => ({ ...port, protocol: 'standby', purpose: 'the other site' }) });
    node.questions?.serveAbout('standby', (question) => standby.answerPeer(question));
    host.metrics('standby_metrics', () => metricsOf(statusOf(site, standby.known)));
    // A queue with x-expires or auto-delete would take its messages with it, although its clients are only kept out.
    const keepQueues = (): void => {
      if (site.role !== 'active') node.broker.unserved.awaitConsumers();
    };
    site.watchers.add(keepQueues);
    void standby.repeat(keepQueues);
    // The other site may have taken over while this one was down.
    if (site.role === 'active') await within(CONNECT_MS, site.ask());
    void standby.repeat(() => site.ask());
    void standby.repeat(() => standby.askKeeper());
    return standby;
  }

  async status(): Promise<Status> {
    await this.askKeeper();
    return statusOf(this.site, this.known);
  }

  private async repeat(step: () => unknown): Promise<void> {
    while (!this.site.signal.aborted) {
      await step();
      await pause(WATCH_MS, null, { ref: false });
    }
  }

  private async askKeeper(): Promise<CopyStatus | null> {
    const { record, node } = this.site;
    if (!hasCopy(record.role)) return (this.known = null);
    const { nodeId } = record.copy!;
    const answer = await (nodeId === node.nodeId
      ? this.keeper.status()
      : node.questions?.ask(nodeId, { about: 'standby', ask: 'copy' }));
    const status = (answer ?? null) as CopyStatus | null; // made by `answerPeer`
    if (status !== null) this.known = { status, atMs: performance.now(), isAnswering: true };
    else this.known &&= { ...this.known, isAnswering: false };
    return status;
  }

  private answerPeer({ ask, question }: Report): ReportAnswer | Promise<ReportAnswer> {
    if (ask === 'copy') return this.keeper.status().then((status) => JSON.stringify(status));
    if (ask === 'closed') return JSON.stringify({ isClosed: this.site.isClosed });
    const answer = ask === 'feed' ? this.feeds.answer(question as FeedQuestion) : null; // made by `Serving`
    if (answer === null) return null;
    const { attachment = null, ...fields } = answer;
    return { text: JSON.stringify(fields), attachment };
  }
}

/** @throws StartError */
async function readKey({ cookieFile, cookie }: StandbySettings): Promise<Buffer> {
  const secret = await (cookieFile === null ? Promise.resolve(cookie?.expose()) : readCookieFile(cookieFile)).catch(
    (error: unknown) => {
      throw new StartError(`standby.cookie_file: ${errorText(error)}`);
    },
  );
  if (secret === undefined) throw new StartError('standby.other_site needs standby.cookie_file or standby.cookie');
  if (secret.length >= SECRET_CHARACTERS_MIN) return Buffer.from(`warren-standby ${secret}`);
  throw new StartError(
    `the standby's cookie has ${secret.length} characters: expected at least ${SECRET_CHARACTERS_MIN}`,
  );
}
