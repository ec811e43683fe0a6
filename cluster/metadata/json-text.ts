/**
 * JSON for values that contain AMQP field tables. A double or float can be NaN, infinite or -0, which JSON
 * cannot represent. These values are written as strings and converted back, so that arguments are returned
 * unchanged.
 */
const ODD_NUMBER = /"v":"(?:NaN|-?Infinity|-0)"/;
const DOUBLE_OR_FLOAT = /"t":"[df]"/;

export function toJson(value: unknown): string {
  // JSON.stringify takes 50 % longer with a replacer, so one is used only if the value has doubles or floats.
  const text = JSON.stringify(value);
  return DOUBLE_OR_FLOAT.test(text) ? JSON.stringify(value, replaceOddNumbers) : text;
}

export function fromJson(text: string): unknown {
  // JSON.parse takes several times as long with a reviver, so one is used only if the text contains such a string.
  return ODD_NUMBER.test(text) ? JSON.parse(text, reviveOddNumbers) : JSON.parse(text);
}

function replaceOddNumbers(key: string, value: unknown): unknown {
  if (key !== 'v' || typeof value !== 'number') return value;
  if (Number.isFinite(value) && !Object.is(value, -0)) return value;
  return Object.is(value, -0) ? '-0' : String(value);
}

function reviveOddNumbers(this: unknown, key: string, value: unknown): unknown {
  if (key !== 'v' || typeof value !== 'string' || !isDoubleOrFloat(this)) return value;
  return value === 'NaN' || value === 'Infinity' || value === '-Infinity' || value === '-0' ? Number(value) : value;
}

function isDoubleOrFloat(value: unknown): boolean {
  return typeof value === 'object' && value !== null && 't' in value && (value.t === 'd' || value.t === 'f');
}
