/** Rules for the rounds of a standby site (docs/decisions/0051-standby-site.md). */
import type { PlantedFault } from './fault.ts';

export const STANDBY_FAULTS: readonly PlantedFault[] = [
  {
    name: 'a round of a standby fixes its removals before its additions',
    file: 'node/plugins/standby/source/feed.ts',
    from: 'this.isMarked = true;',
    to: `this.cut();
      this.cut = () => {
        delete this.cut;
        const late = this.changed.map((tap) => ({ tap, added: [], gap: null, removed: tap.removed.splice(0) }));
        for (const tap of this.changed) tap.mark();
        this.blocks = this.blocksOf([...this.taken, ...late]);
      };`,
    by: { lives: 'standby' },
  },
  {
    name: 'a standby applies removals only after a complete round',
    file: 'node/plugins/standby/copy/follower.ts',
    from: 'if (this.requests.length > 0)',
    to: 'await this.copy.store.flush(); await this.applyRemovals(); if (this.requests.length > 0)',
    by: { lives: 'standby' },
  },
  {
    name: 'a tap for a standby keeps the messages that are consumed after its mark',
    file: 'node/broker/queue/contents/tap.ts',
    from: ' && !isMarked',
    to: '',
    by: { lives: 'standby' },
  },
];
