/**
 * Operations that change how this node runs until its broker restarts: alarm limits, suspended
 * listeners and maintenance mode. Also starts the scrub.
 *
 * Source: RabbitMQ's guides on alarms and upgrades.
 */
import { diskLimit } from '../../alarms/disk-monitor.ts';
import { memoryLimits } from '../../alarms/memory-monitor.ts';
import type { ScrubStatus } from '../../alarms/scrubber.ts';
import { totalMemoryBytes } from '../../alarms/total-memory.ts';
import { AdminRefusal } from '../../base/admin-refusal.ts';
import { ListenFault } from '../../base/listen-fault.ts';
import { diskFraction, memoryFraction, type Watermark } from '../../config/settings/limits.ts';
import { byteSize, type ValueType } from '../../config/values.ts';
import type { TrustStore } from '../../network/tls/trust-store.ts';
import { propose } from '../metadata-proposer.ts';
import type { NodeParts } from '../node-parts.ts';

export class Maintenance {
  private readonly parts: NodeParts;
  private changing: Promise<void> = Promise.resolve();

  constructor(parts: NodeParts) {
    this.parts = parts;
  }

  /** @throws AdminRefusal invalid */
  setMemoryLimit(text: string, isRelative: boolean): void {
    this.parts.alarms.memory.setLimits(memoryLimits(watermarkOf(text, isRelative, memoryFraction), totalMemoryBytes()));
  }

  /** @throws AdminRefusal invalid */
  async setDiskLimit(text: string, isRelative: boolean): Promise<void> {
    const { alarms, stores, log } = this.parts;
    const watermark = watermarkOf(text, isRelative, diskFraction);
    const { bytes, warning } = diskLimit(watermark, true, stores.writeBufferBytes, totalMemoryBytes());
    if (warning !== null) log.warn(warning);
    await alarms.disk?.setLimit(bytes);
  }

  async setDiskMonitoring(isOn: boolean): Promise<void> {
    const { alarms, warnings } = this.parts;
    await alarms.disk?.setActive(isOn);
    if (isOn) warnings.clear('disk monitoring');
    else warnings.raise('disk monitoring', 'free disk space is not monitored; run activate_free_disk_space_monitoring');
  }

  /** Starts a scrub unless one is running. @throws AdminRefusal unavailable */
  startScrub(): ScrubStatus {
    const { scrubber, name } = this.parts;
    if (!scrubber.hasData) throw new AdminRefusal('unavailable', `${name} stores no data on disk`);
    void scrubber.start();
    return scrubber.status();
  }

  scrubStatus(): ScrubStatus {
    return this.parts.scrubber.status();
  }

  /** @throws AdminRefusal unavailable */
  trustStore(): TrustStore {
    const { tls, name } = this.parts;
    if (tls.trustStore !== null) return tls.trustStore;
    throw new AdminRefusal(
      'unavailable',
      `${name} has no trust store: expected trust_store.directory and a TLS listener`,
    );
  }

  /** Closes or reopens the ports for clients. Connections stay open. @throws AdminRefusal unavailable */
  setListening(isOn: boolean): Promise<void> {
    return this.inOrder(() => this.listen(isOn));
  }

  /** @throws AdminRefusal unavailable */
  setMaintenanceMode(isOn: boolean): Promise<void> {
    return this.inOrder(() => (isOn ? this.drain() : this.revive()));
  }

  private async drain(): Promise<void> {
    const {
      metadata,
      stores: { nodeId, incarnation },
      broker,
      peers,
    } = this.parts;
    this.refuseIfLeaving();
    await propose(metadata, { type: 'drain-node', nodeId, incarnation, isLeaving: false });
    await this.listen(false);
    await this.parts.frontEnds.context.handshakes.giveUpAll();
    await broker.windDown.run(() => this.parts.frontEnds.beginToClose('Node was put into maintenance mode'));
    await peers?.shedLeaders();
  }

  /** Also ends a departure that is not complete. */
  private async revive(): Promise<void> {
    const {
      metadata,
      stores: { nodeId, incarnation },
    } = this.parts;
    await this.listen(true);
    if (metadata.view.get('nodes', nodeId)?.drain === undefined) return;
    await propose(metadata, { type: 'revive-node', nodeId, incarnation });
  }

  private refuseIfLeaving(): void {
    const { metadata, stores, name } = this.parts;
    if (metadata.view.get('nodes', stores.nodeId)?.drain?.isLeaving !== true) return;
    throw new AdminRefusal('unavailable', `${name} is leaving the cluster`);
  }

  private async listen(isOn: boolean): Promise<void> {
    const { frontEnds, warnings } = this.parts;
    try {
      await frontEnds.setListening(isOn);
    } catch (error) {
      throw error instanceof ListenFault ? new AdminRefusal('unavailable', error.message) : error;
    }
    if (isOn) warnings.clear('suspended listeners');
    else warnings.raise('suspended listeners', 'clients cannot connect; run resume_listeners, or revive after drain');
  }

  private inOrder(change: () => Promise<void>): Promise<void> {
    const done = this.changing.then(change);
    this.changing = done.catch(() => {}); // the caller gets the error
    return done;
  }
}

function watermarkOf(text: string, isRelative: boolean, fraction: ValueType<number>): Watermark {
  const type = isRelative ? fraction : byteSize;
  const value = type.parse(text);
  if (value === null) throw new AdminRefusal('invalid', `${text}: expected ${type.expected}`);
  return isRelative ? { type: 'relative', fraction: value } : { type: 'absolute', bytes: value };
}
