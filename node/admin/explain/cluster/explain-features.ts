/** Reports the feature flags that are still disabled after an upgrade. Enabling them rules out a rollback. Pure. */
import type { FeatureStatus } from '../../../../cluster/metadata/features.ts';
import { count, duration } from '../../../base/words.ts';
import { type Finding, note, warning } from '../finding.ts';
import { enableFeatures } from '../fixes.ts';

/**
 * Returns a note during a rolling upgrade and its delay, and a warning when only the operator's decision is missing.
 * @param obstacles the nodes that are down or run an earlier release
 * @param heldMs the rest of `feature_flags.auto_enable_delay`
 */
export function explainFeatures(
  features: readonly FeatureStatus[],
  obstacles: readonly string[],
  heldMs: number,
): Finding | null {
  const waiting = features.filter(({ isEnabled }) => !isEnabled);
  if (waiting.length === 0) return null;
  const rollback = 'The upgrade can still be rolled back.';
  const text = `The cluster runs without ${count(waiting.length, 'feature')} of this release. ${rollback}`;
  const missing = waiting.map(({ name, description }) => `disabled: ${name} (${description})`);
  const command = "run 'warrenctl enable_feature_flag all'. That cannot be undone.";
  if (obstacles.length > 0) {
    return note('features-disabled', text, [...obstacles, ...missing], `Upgrade and start all nodes, then ${command}`);
  }
  if (heldMs > 0) {
    const end = `The features are enabled in ${duration(heldMs)}, unless a node has feature_flags.auto_enable = false.`;
    return note('features-disabled', text, missing, `${end} To enable them now, ${command}`);
  }
  return warning('features-disabled', text, missing, `To keep this release, ${command}`, [enableFeatures()]);
}
