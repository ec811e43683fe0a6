/** What a built-in plugin adds to the configuration. It gets the values with `ResolvedConfig.read`. */
import type { ClassicApplication } from './classic/classic-rules.ts';
import type { KnownKeys } from './known-keys.ts';
import type { Declarations, Setting } from './setting.ts';
import type { Tolerated } from './unusable-values.ts';

export interface PluginSettings {
  /** Of its section in docs/reference/configuration.md. */
  readonly title: string;
  readonly declared: readonly Declarations[];
  /** Further rows of that section: keys below `plugins.`, which the plugin host reads. */
  readonly documented?: readonly Setting<unknown>[];
  /** Translations of classic files, by the name of the Erlang application. */
  readonly classic?: Readonly<Record<string, ClassicApplication>>;
  /** Keys of RabbitMQ that have no effect. */
  readonly ignored?: readonly KnownKeys[];
  readonly tolerated?: readonly Tolerated[];
  /** Its keys in RabbitMQ, in the form of `reference/rabbitmq-keys.ts`. */
  readonly rabbitmqKeys?: string;
}
