/**
 * The type of a planted fault: a rule of the cluster, and a text replacement in a source file that breaks the rule.
 */
import type { HabitName } from '../waits/habits.ts';

/** The fastest check that must detect the broken rule. */
export type Catcher =
  /** Lives of the simulator: `test/sim/main`. */
  | {
      readonly lives:
        | 'brokers'
        | 'cancels'
        | 'chains'
        | 'credits'
        | 'damage'
        | 'deferrals'
        | 'isolation'
        | 'jobs'
        | 'keys'
        | 'moves'
        | 'replicas'
        | 'standby'
        | 'tasks'
        | 'troubles';
    }
  /** Lives of the scenario `waits` with this habit. */
  | { readonly habit: HabitName }
  /** Walks of the replication model in this configuration: `test/cluster/replication/walk-main`. */
  | { readonly walks: string }
  /** A test below test/. Used for rules that rarely matter in random lives. */
  | { readonly test: string };

export interface PlantedFault {
  /** The rule that is broken, with its number in docs/internals/replication.md. */
  readonly name: string;
  readonly file: string;
  /** Must occur exactly once in the file. */
  readonly from: string;
  readonly to: string;
  readonly by: Catcher;
}
