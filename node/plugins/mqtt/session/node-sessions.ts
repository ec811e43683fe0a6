/**
 * The MQTT sessions of one node. Connects the parts of this folder, and passes changes of the metadata to them.
 * docs/protocols/mqtt-sessions.md describes the behaviour.
 */
import { type BindingDefinition, type Change, rowKey } from '../../../../cluster/metadata/definitions.ts';
import { subscriberOf } from '../../../../cluster/metadata/subscription-queue.ts';
import type { MetadataListener } from '../../../../cluster/metadata-client.ts';
import type { SessionClient, SessionRequest } from '../interfaces/sessions.ts';
import { ConnectedSession, type SessionServices } from './connected-session.ts';
import { type SessionsContext, waitAtMost } from './context.ts';
import { Locks } from './locks.ts';
import { OfflineSessions } from './offline-sessions.ts';
import { Revocations } from './revocations.ts';
import { Takeover } from './takeover.ts';
import { hastenWills } from './will.ts';

/** Longest wait for sessions to close at a stop. Another node, or the next start, handles the remaining ones. */
const STOP_WAIT_MS = 2000;
/** Longest further wait for the wills that are published by then. */
const WILLS_WAIT_MS = 3000;

export class NodeSessions implements MetadataListener {
  private readonly services: SessionServices;

  constructor(context: SessionsContext) {
    const locks = new Locks();
    const offline = new OfflineSessions(context, locks);
    const takeover = new Takeover(context, locks, (key) => void offline.withdrawWill(key));
    this.services = { ...context, locks, takeover, offline, revocations: new Revocations(context) };
  }

  start(): void {
    this.services.metadata.subscribe(this);
    this.services.offline.start();
  }

  /** Call it after closing the connections. */
  async stop(): Promise<void> {
    this.services.offline.stop();
    await waitAtMost(STOP_WAIT_MS, this.services.locks.allReleased());
    await waitAtMost(WILLS_WAIT_MS, this.services.offline.finishWills());
  }

  /**
   * Disconnects another client with the same id, on any node, and then resumes or starts the session.
   * @throws Refusal
   */
  open(request: SessionRequest, client: SessionClient): Promise<ConnectedSession> {
    return ConnectedSession.open(this.services, request, client);
  }

  /** Resolves when the present connection with this id has closed its session. */
  whenClosed(vhost: string, clientId: string): Promise<void> {
    return this.services.locks.released(rowKey(vhost, clientId));
  }

  /** Makes the wills of a user due as soon as its connections have closed. Call it before closing them. */
  onRevoked(user: string): Promise<void> {
    this.services.revocations.onRevoked(user);
    return hastenWills(this.services, user);
  }

  onChanges(changes: readonly Change[]): void {
    const { takeover, offline, nodeId } = this.services;
    for (const { table, key, before, after } of changes) {
      if (table === 'mqttSessions') {
        // Another node has taken over the record, because this node did not answer or was considered dead.
        const holder = takeover.holderOf(key)?.connectionId;
        if (before?.owner.connectionId === holder && after?.owner.connectionId !== holder) takeover.evict(key);
        offline.schedule(key);
      } else if (table === 'nodes') {
        if (key === nodeId && before?.isUp === false) takeover.announceAll();
        void offline.scheduleAll();
      } else if (table === 'users' && after === null) {
        this.services.revocations.onDeleted(key, changes);
        queueMicrotask(() => void hastenWills(this.services, key));
      } else if (table === 'bindings' && before !== null && after === null) {
        this.onUnbound(before);
      }
    }
  }

  /** Disconnects a subscriber whose exchange was deleted. MQTT has no other way to make it subscribe again. */
  private onUnbound(binding: BindingDefinition): void {
    const { takeover, metadata, exchange } = this.services;
    const { vhost, source } = binding;
    const clientId = source === exchange ? subscriberOf(binding) : null;
    if (clientId === null || metadata.view.get('exchanges', rowKey(vhost, source)) !== null) return;
    takeover.clientOf(rowKey(vhost, clientId))?.fail(`exchange '${source}' was deleted with all subscriptions`);
  }
}
