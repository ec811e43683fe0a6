/** Reports the feature flags that are still disabled after an upgrade. Enabling them rules out a rollback. Pure. */
import type { FeatureStatus } from '../../../../cluster/metadata/features.ts';
import { count } from '../../../base/words.ts';
import { type Finding, note, warning } from '../finding.ts';
import { enableFeatures } from '../fixes.ts';

/**
 * Returns a note during a rolling upgrade, and a warning when only the operator's decision is missing.
 * @param obstacles the nodes that are down or run an earlier release
 */
export function explainFeatures(features: readonly FeatureStatus[], obstacles: readonly string[]): Finding | null {
  const waiting = features.filter(({ isEnabled }) => !isEnabled);
  if (waiting.length === 0) return null;
  const text = `The cluster runs without ${count(waiting.length, 'feature')} of this release, so the upgrade can be rolled back.`;
  const missing = waiting.map(({ name, description }) => `disabled: ${name} (${description})`);
  const command = "run 'warrenctl enable_feature_flag all'. That cannot be undone.";
  if (obstacles.length > 0) {
    return note('features-disabled', text, [...obstacles, ...missing], `Upgrade and start all nodes, then ${command}`);
  }
  return warning('features-disabled', text, missing, `To keep this release, ${command}`, [enableFeatures()]);
}
