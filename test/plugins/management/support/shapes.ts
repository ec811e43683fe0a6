/**
 * Compares a JSON response with the keys and types that RabbitMQ has in the same response.
 *
 * A shape maps paths to types. `a.b` is a member of the object `a`, `a[].b` a member of each object in the list `a`, and
 * `a?` may be missing. A type is `string`, `integer`, `number`, `boolean`, `null`, `object`, `array` or
 * `array of TYPE`; `|` separates alternatives. The response may have additional keys.
 */
import assert from 'node:assert/strict';

export type Shape = Readonly<Record<string, string>>;

/** Asserts that an object, or each object of a list, has the shape. An empty list fails: it would prove nothing. */
export function assertShape(response: unknown, shape: Shape, label = 'the response'): void {
  const objects: readonly unknown[] = Array.isArray(response) ? response : [response];
  assert.ok(objects.length > 0, `${label} is an empty list`);
  const problems = new Set<string>();
  for (const [path, type] of Object.entries(shape)) {
    const steps = path.replaceAll('?', '').split('.');
    const name = steps.pop() ?? '';
    for (const parent of steps.reduce(childrenOf, objects)) {
      const value = memberOf(parent, name);
      if (value === undefined ? path.endsWith('?') : hasType(value, type)) continue;
      problems.add(`${path}: expected ${type}, got ${JSON.stringify(value) ?? 'nothing'}`);
    }
  }
  assert.ok(problems.size === 0, `${label} differs from RabbitMQ:\n${[...problems].join('\n')}`);
}

/** A missing parent has no children. The entry of the parent decides whether it may be missing. */
function childrenOf(parents: readonly unknown[], step: string): readonly unknown[] {
  return parents.flatMap((parent) => memberOf(parent, step.replace('[]', '')) ?? []);
}

function memberOf(parent: unknown, name: string): unknown {
  return typeof parent === 'object' && parent !== null ? Reflect.get(parent, name) : undefined;
}

function hasType(value: unknown, types: string): boolean {
  return types.split('|').some((type) => {
    if (Array.isArray(value)) {
      const itemType = /^array of (.*)$/.exec(type)?.[1];
      return itemType === undefined ? type === 'array' : value.every((item) => hasType(item, itemType));
    }
    if (value === null) return type === 'null';
    return type === 'integer' ? Number.isInteger(value) : type === typeof value;
  });
}
