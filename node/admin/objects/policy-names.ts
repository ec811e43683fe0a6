/** Finds the policies that apply to a queue or an exchange. */
import type { ExchangeDefinition, QueueDefinition } from '../../../cluster/metadata/definitions.ts';
import type { EffectivePolicy } from '../../../cluster/metadata/policy-match.ts';

export interface PolicyNames {
  /** The steps that patterns have taken so far. */
  readonly stepCount: number;
  namesOfQueue(definition: QueueDefinition): EffectivePolicy;
  namesOfExchange(definition: ExchangeDefinition): EffectivePolicy;
}
