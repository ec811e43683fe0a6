/**
 * The settings that a plugin declares. Operators write `plugins.NAME.KEY = value` in rabbitmq.conf, or use `--set`.
 *
 * The node checks the values before it calls `start`. An unknown key or an invalid value fails the plugin.
 */
import type { Json, OperationField, OperationInput } from './operation.ts';

type ValueType = Exclude<OperationField['type'], 'vhost'>;

export interface SettingField extends Omit<OperationField, 'type'> {
  /** A `map` collects the keys `plugins.NAME.KEY.ANY.THING = text` as `{ 'ANY.THING': 'text' }`. It can be empty. */
  readonly type: ValueType | 'map';
  /** Hides the value wherever the node shows settings. The plugin gets the plain value, and must not log it. */
  readonly isSecret?: boolean;
}

/** By key: lower-case words with underscores. */
export type SettingFields = Readonly<Record<string, SettingField>>;

/** The values of all declared settings. */
export type Settings<Declared extends SettingFields> = { readonly [Key in keyof Declared]: ValueOf<Declared[Key]> };

type ValueOf<Field> = Field extends OperationField
  ? OperationInput<{ it: Field }>['it']
  : Field extends { type: 'map' }
    ? Readonly<Record<string, string>>
    : Json;

/** Values by their key below `plugins.NAME.`, such as `listeners.tcp.default`. Null and undefined set nothing. */
export type ClassicSettings = Readonly<Record<string, Json | undefined>>;

/** By policy key: lower-case words with hyphens. */
export type PolicyFields = Readonly<Record<string, PolicyField>>;

interface PolicyField extends Pick<OperationField, 'min' | 'max'> {
  readonly type: ValueType;
  /** True for a string that must be a regular expression. */
  readonly isPattern?: boolean;
  /** Keys that the same policy must not have. */
  readonly excludes?: readonly string[];
}
