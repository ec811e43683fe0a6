/**
 * Raises the cluster's feature level after a rolling upgrade: the controller
 * proposes this release's level as soon as every member is linked and supports
 * it. The level rules are in cluster/metadata/features.ts.
 */
import { FEATURE_LEVEL, featureLevelOf } from '../metadata/features.ts';
import type { PeerIdentity, PeerListener, PeerNetwork } from '../peer-network.ts';
import type { MetadataDriver } from './metadata-driver.ts';

/** Ticks (50 ms each) between two checks. */
const CHECK_TICKS = 10;

export class FeatureUpgrade implements PeerListener {
  private readonly nodeId: string;
  private readonly driver: MetadataDriver;
  private readonly levelByPeer = new Map<string, number>();
  private isProposing = false;
  private ticks = 0;

  constructor(nodeId: string, driver: MetadataDriver, network: PeerNetwork) {
    this.nodeId = nodeId;
    this.driver = driver;
    network.subscribe(this);
  }

  /** Call it every 50 ms. */
  tick(): void {
    if (++this.ticks % CHECK_TICKS !== 0 || this.isProposing || !this.driver.isController) return;
    if (featureLevelOf(this.driver.view) >= FEATURE_LEVEL || !this.isSupportedByAll) return;
    this.isProposing = true;
    const end = (): void => {
      this.isProposing = false;
    };
    this.driver.submit({ type: 'raise-feature-level', level: FEATURE_LEVEL }, false, { resolve: end, reject: end });
  }

  onLinkUp({ nodeId, protocolVersion }: PeerIdentity): void {
    this.levelByPeer.set(nodeId, protocolVersion);
  }

  onLinkDown(nodeId: string): void {
    this.levelByPeer.delete(nodeId);
  }

  /**
   * True if all members support this release's level. A linked node that is not a member counts too, because it may be
   * joining.
   */
  private get isSupportedByAll(): boolean {
    for (const { nodeId } of this.driver.view.rows('nodes')) {
      if (nodeId !== this.nodeId && !this.levelByPeer.has(nodeId)) return false;
    }
    return [...this.levelByPeer.values()].every((level) => level >= FEATURE_LEVEL);
  }
}
