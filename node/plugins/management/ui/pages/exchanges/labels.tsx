/** The properties of an exchange that both the list and its own page show. */
import { href } from '../../address.ts';
import { Name } from '../../components/text.tsx';
import { hasTag } from '../../state/user.ts';
import type { Exchange } from './types.ts';

export function featuresOf({ durable, auto_delete, internal, arguments: values }: Exchange): readonly string[] {
  return [
    durable ? 'durable' : 'transient',
    auto_delete && 'auto-delete',
    internal && 'internal',
    'alternate-exchange' in values && 'has alternate exchange',
  ].filter((word) => word !== false);
}

export function policyLink({ vhost, policy }: Exchange) {
  return policy && <Name text={policy} href={hasTag('policymaker') ? href`policies/${vhost}/${policy}` : null} />;
}
