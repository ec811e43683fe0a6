/**
 * Runs a node in a process. Operators can stop and restart the broker while the process and its admin service continue.
 *
 *   stopped --start--> starting --serves--> running --stop--> stopped
 *      |                  |
 *      |                  +-- stop: aborts the wait for other nodes
 *      +-- offline commands, one at a time: reset, join, change of type, forced boot
 *
 * Source: rabbitmqctl stop_app, start_app, reset, join_cluster and related commands.
 */
import { errorText } from '../../proto/base/text/error-text.ts';
import type { AppState, ProcessOperations } from '../admin/operations.ts';
import { type AdminContact, AdminEndpoint } from '../admin/service/admin-endpoint.ts';
import { AdminRefusal, APP_MUST_BE_STOPPED } from '../base/admin-refusal.ts';
import type { NodeLog } from '../logging/node-log.ts';
import { logStrangerFaults } from '../network/accept/stranger-faults.ts';
import { runNode } from '../wiring/node.ts';
import type { NodeOptions, RunningNode } from '../wiring/node-options.ts';

export interface HostOptions extends Omit<NodeOptions, 'adminEndpoint' | 'giveUp'> {
  /** If false, the admin service is not started and grpc-js is not loaded. */
  readonly isAdminOn: boolean;
  /** Called when the admin service starts to listen on a port of 127.0.0.1. */
  onAdminPort(contact: AdminContact): void;
  /** Called each time the broker has started, with the duration of the start. */
  onServing(node: RunningNode, tookMs: number): void;
  /** Called when `stop_app` has stopped the broker. */
  onAppStopped(): void;
  /** Called when an operator asks the process to exit. The receiver must call `stop`. */
  onStopRequested(): void;
}

interface Start {
  readonly giveUp: AbortController;
  readonly done: Promise<void>;
}

export class NodeHost implements ProcessOperations {
  private readonly options: HostOptions;
  private readonly adminEndpoint: AdminEndpoint | null;
  private node: RunningNode | null = null;
  private starting: Start | null = null;
  private stopping: Promise<void> | null = null;
  private isCommandRunning = false;
  /** The restart that opens links for the first join. All joining nodes wait for it. */
  private restarting: Promise<void> | null = null;
  /** The running or completed `depart`. */
  private departure: Promise<void> | null = null;
  /** The number of stops that were asked for. A stop cancels a restart. */
  private stopCount = 0;
  /** True if the next start opens links, because a node has asked to join. */
  private isJoinRequested = false;
  private readonly stopLoggingFaults: () => void;

  constructor(options: HostOptions) {
    this.options = options;
    this.adminEndpoint = options.isAdminOn ? new AdminEndpoint(this.options, this, options) : null;
    this.stopLoggingFaults = logStrangerFaults(options.log, options.clock);
  }

  get name(): string {
    return this.adminEndpoint?.nodeName ?? '';
  }

  get plugins(): ProcessOperations['plugins'] {
    return this.options.plugins;
  }

  get log(): NodeLog {
    return this.options.log;
  }

  get appState(): AppState {
    if (this.starting !== null) return 'starting';
    return this.node === null ? 'stopped' : 'running';
  }

  get neededBytes(): number {
    return this.node?.neededBytes() ?? 0;
  }

  get roomBytes(): number {
    return this.node?.roomBytes() ?? 0;
  }

  emptyCaches(): void {
    this.node?.emptyCaches();
  }

  /**
   * Starts the broker. Resolves when it serves clients or an operator aborts the start. @throws as `runNode`
   */
  async start(): Promise<void> {
    const { giveUp, done } = this.begin();
    try {
      await done;
    } catch (error) {
      if (!giveUp.signal.aborted) throw error;
    }
  }

  /** Stops the broker and the admin service. The process may exit afterwards. */
  async stop(): Promise<void> {
    this.stopCount++;
    await this.end();
    await this.adminEndpoint?.close();
    this.stopLoggingFaults();
    this.log.closeFiles();
  }

  requestStop(): void {
    this.options.onStopRequested();
  }

  async stopApp(): Promise<void> {
    this.stopCount++;
    if (this.appState === 'stopped') return;
    this.options.log.info('the broker is stopped by an operator; the process goes on');
    await this.end();
    this.options.onAppStopped();
    await this.standBy();
  }

  async startApp(): Promise<void> {
    if (this.appState === 'running' && this.stopping === null) return;
    await this.stopping;
    this.checkFree();
    const { giveUp, done } = this.starting ?? this.begin();
    try {
      await done;
    } catch (error) {
      await this.standBy();
      // A fault that the operator can fix: a port in use, a wrong cookie, or a cluster that refuses this node.
      const text = errorText(error);
      throw new AdminRefusal('unavailable', giveUp.signal.aborted ? 'the start was given up: stop_app' : text);
    }
  }

  reset(): Promise<void> {
    return this.runOffline((commands) => commands.reset());
  }

  get hasDeparture(): boolean {
    return this.departure !== null;
  }

  depart(): Promise<void> {
    this.departure ??= this.stopApp()
      .then(() => this.reset())
      .catch((error: unknown) => {
        this.departure = null;
        if (!(error instanceof AdminRefusal)) throw error;
        const advice = 'its broker is stopped. Run start_app, and repeat decommission';
        throw new AdminRefusal(
          'unavailable',
          `${this.name} is still a member, and ${advice}. The cause: ${error.message}`,
        );
      });
    return this.departure;
  }

  forceReset(): Promise<void> {
    return this.runOffline((commands) => commands.forceReset());
  }

  joinCluster(member: string, kind: 'disc' | 'ram'): Promise<boolean> {
    return this.runOffline((commands) => commands.join(member, kind));
  }

  acceptMembers(name: string): Promise<void> {
    this.restarting ??= this.restartWithLinks(name).finally(() => {
      this.restarting = null;
    });
    return this.restarting;
  }

  changeType(kind: 'disc' | 'ram'): Promise<boolean> {
    return this.runOffline((commands) => commands.changeType(kind));
  }

  forceBoot(): Promise<void> {
    return this.runOffline((commands) => commands.forceBoot());
  }

  forgetOffline(name: string, options = { isDryRun: false }): Promise<readonly string[]> {
    return this.runOffline((commands) => commands.forgetOffline(name, options));
  }

  private async restartWithLinks(name: string): Promise<void> {
    const { adminEndpoint, stopCount } = this;
    if (adminEndpoint === null || adminEndpoint.hasLinks) return;
    const { clusterJoinPort, isEphemeral } = this.options.config.values;
    if (name !== this.name) throw new AdminRefusal('no-node', `the node that answers is ${this.name}`);
    if (clusterJoinPort === null || isEphemeral) {
      throw new AdminRefusal('unavailable', 'it accepts no other nodes: start it with cluster.port');
    }
    this.isJoinRequested = true;
    const { checkRestartIsSafe } = await import('./first-join.ts');
    await checkRestartIsSafe(adminEndpoint.operations.tables);
    this.options.log.warn(
      'another node joins: the broker restarts as a member of a cluster, and clients must reconnect',
    );
    await this.end();
    if (this.stopCount !== stopCount) throw new AdminRefusal('unavailable', 'an operator has stopped it');
    this.options.onAppStopped();
    await this.startApp();
  }

  /** Keeps a stopped node reachable from other hosts. */
  private async standBy(): Promise<void> {
    if (this.appState === 'stopped' && !this.isCommandRunning) await this.adminEndpoint?.openStandby();
  }

  private begin(): Start {
    this.departure = null;
    const giveUp = new AbortController();
    const { adminEndpoint } = this;
    const sinceMs = this.options.clock.monotonicMs();
    const { values } = this.options.config;
    const clusterPort = values.clusterPort ?? (this.isJoinRequested ? values.clusterJoinPort : null);
    const config = { ...this.options.config, values: { ...values, clusterPort } };
    const done = runNode({ ...this.options, config, adminEndpoint, giveUp: giveUp.signal }).then(
      (node) => {
        this.node = node;
        this.isJoinRequested = false; // the metadata has recorded the port
        this.starting = null;
        this.options.onServing(node, this.options.clock.monotonicMs() - sinceMs);
      },
      (error: unknown) => {
        this.starting = null;
        throw error;
      },
    );
    this.starting = { giveUp, done };
    return this.starting;
  }

  private async end(): Promise<void> {
    const { starting } = this;
    starting?.giveUp.abort();
    await starting?.done.catch(() => {}); // the caller of the start gets the error
    this.stopping ??= (this.node?.stop() ?? Promise.resolve()).finally(() => {
      this.node = null;
      this.stopping = null;
    });
    await this.stopping;
  }

  /** Runs a command that needs a stopped broker. @throws AdminRefusal app-running, or the refusal of the command */
  private async runOffline<T>(
    run: (commands: import('./offline-commands.ts').OfflineCommands) => Promise<T>,
  ): Promise<T> {
    if (this.appState !== 'stopped') throw new AdminRefusal('app-running', APP_MUST_BE_STOPPED);
    this.checkFree();
    this.isCommandRunning = true;
    try {
      await this.adminEndpoint?.closeStandby(); // leaving a cluster needs the port
      const { OfflineCommands } = await import('./offline-commands.ts');
      const onEmptied = (): void => {
        if (this.adminEndpoint !== null) this.adminEndpoint.stoppedMember = null;
      };
      return await run(new OfflineCommands(this.options, onEmptied));
    } finally {
      this.isCommandRunning = false;
      await this.standBy();
    }
  }

  private checkFree(): void {
    if (this.isCommandRunning)
      throw new AdminRefusal('unavailable', 'another command is at work on this node: try again');
  }
}
