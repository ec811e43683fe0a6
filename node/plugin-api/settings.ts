/**
 * The settings that a plugin declares. Operators write `plugins.NAME.KEY = value` in rabbitmq.conf, or use `--set`.
 *
 * The node checks the values before it calls `start`. An unknown key or an invalid value fails the plugin.
 */
import type { OperationField, OperationInput } from './operation.ts';

export interface SettingField extends OperationField {
  readonly type: Exclude<OperationField['type'], 'vhost'>;
  /** Hides the value wherever the node shows settings. The plugin gets the plain value, and must not log it. */
  readonly isSecret?: boolean;
}

/** By key: lower-case words with underscores. */
export type SettingFields = Readonly<Record<string, SettingField>>;

/** The values of all declared settings. */
export type Settings<Declared extends SettingFields> = OperationInput<Declared>;
