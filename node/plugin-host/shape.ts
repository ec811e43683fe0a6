/** Checks that a value is a plugin for this version of the interface. Pure. */
import { inspect } from 'node:util';
import type { Plugin } from '../plugin-api/index.ts';
import { PLUGIN_NAME } from './packages.ts';

const API_VERSION = 1;

/** @throws Error that names the first wrong member */
export function checkShape(value: unknown, expectedName: string): asserts value is Plugin {
  const check = (what: string, found: unknown, isValid: boolean, expected: string): void => {
    if (!isValid) throw new Error(`${what} is ${inspect(found, { depth: 0 })}, expected ${expected}`);
  };
  const isName = (text: unknown): boolean => typeof text === 'string' && PLUGIN_NAME.test(text);
  check('its default export', value, typeof value === 'object' && value !== null, 'an object with name, api and start');
  const { name, api, start, requires = [], version = '', description = '' } = Object(value);
  check('its API version (api)', api, api === API_VERSION, String(API_VERSION));
  check('name', name, name === expectedName, `'${expectedName}', the name of its package or file`);
  check('start', start, typeof start === 'function', 'a function');
  check('requires', requires, Array.isArray(requires) && requires.every(isName), 'a list of plugin names');
  check('version', version, typeof version === 'string', 'a string');
  check('description', description, typeof description === 'string', 'a string');
}
