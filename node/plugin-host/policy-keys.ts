/** Turns the policy keys that a plugin declares into checks of their values. */
import type { PolicyKeys } from '../../cluster/metadata/policy-rules.ts';
import { isObject } from '../../proto/base/json.ts';
import { expected, fits, VALUE_TYPES } from '../admin/declared/input.ts';
import type { Json, PolicyFields } from '../plugin-api/index.ts';

const KEY = /^[a-z][a-z0-9_-]{0,127}$/;

/** @throws Error for an invalid declaration */
export function policyChecks(fields: PolicyFields): PolicyKeys {
  if (!isObject(fields)) throw new Error('policyKeys: expected an object');
  const checks = Object.entries<PolicyFields[string]>(fields).map(([key, { ...field }]) => {
    if (!KEY.test(key) || !VALUE_TYPES.includes(field.type)) {
      throw new Error(`policy key '${key}': expected a lower-case name and one of the types ${VALUE_TYPES.join(', ')}`);
    }
    // A definition is parsed JSON. The value is not repeated, because it may be a secret.
    const check = (value: unknown) => (fits(field, value as Json) ? null : `${key}: expected ${expected(field)}`);
    return [key, check] as const;
  });
  return new Map(checks);
}
