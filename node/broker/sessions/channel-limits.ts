/** Counts the open channels on this node, for each user's max-channels (behaviour 147) and for channel_max_per_node. */
import type { MetadataView } from '../../../cluster/metadata-client.ts';
import { Refusal } from '../base/refusal.ts';

export class ChannelLimits {
  private readonly view: MetadataView;
  private readonly countByUser = new Map<string, number>();
  private readonly nodeName: string;
  private readonly totalMax: number;
  private total = 0;

  constructor(view: MetadataView, nodeName: string, totalMax: number) {
    this.nodeName = nodeName;
    this.totalMax = totalMax;
    this.view = view;
  }

  countOf(user: string): number {
    return this.countByUser.get(user) ?? 0;
  }

  /**
   * Counts a new channel.
   * @throws Refusal not-allowed if a limit is reached
   */
  open(user: string): void {
    const count = this.countOf(user);
    const max = this.view.get('users', user)?.maxChannels ?? -1;
    if (max >= 0 && count >= max) {
      const what = `number of channels opened for user '${user}' has reached the maximum allowed user limit of (${max})`;
      throw new Refusal('not-allowed', what);
    }
    if (this.total >= this.totalMax) {
      const what = `number of channels opened on node '${this.nodeName}' has reached the maximum allowed limit of (${this.totalMax})`;
      throw new Refusal('not-allowed', what);
    }
    this.total++;
    this.countByUser.set(user, count + 1);
  }

  /**
   * Subtracts closed channels from the counts.
   * @param channels number of channels that have closed
   */
  close(user: string, channels: number): void {
    this.total -= channels;
    const left = this.countOf(user) - channels;
    if (left > 0) this.countByUser.set(user, left);
    else this.countByUser.delete(user);
  }
}
