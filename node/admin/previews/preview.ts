/**
 * The result of a preview: what a change, a deletion or an import would do.
 * The HTTP API returns it in this form. The web UI imports this file, so it has no imports.
 */

/** `problem`: messages are lost. `warning`: clients are refused, or the result is probably not intended. */
export type Effect = {
  readonly severity: 'problem' | 'warning' | 'note';
  /** Stable name of the situation, for programs. */
  readonly code: string;
  readonly sentence: string;
};

/** Values are formatted for display. Null means not set. */
export type SettingChange = { readonly setting: string; readonly from: string | null; readonly to: string | null };

export type PreviewedObject = {
  readonly kind: 'queue' | 'exchange' | 'vhost' | 'user';
  readonly name: string;
  /** Only in the preview of an import, which can change several virtual hosts. */
  readonly vhost?: string;
  readonly changes: readonly SettingChange[];
  readonly effects: readonly Effect[];
  /** Ready messages that the change would remove immediately. */
  readonly dropped_messages: number;
  /** Only for a queue: further messages that a lower `message-ttl` or `expires` removes unless they are consumed. */
  readonly expiring_messages?: number;
};

export type Preview = {
  readonly summary: string;
  /** Effects of the change as a whole, the most serious first. */
  readonly effects: readonly Effect[];
  /** The first 100 of `object_count` objects, the most affected first. */
  readonly objects: readonly PreviewedObject[];
  readonly object_count: number;
  readonly dropped_messages: number;
  readonly expiring_messages: number;
  /** Only if the change takes a guard: the mark of `dropped_messages`. Null while a node may not know such marks. */
  readonly until?: string | null;
  readonly silent_nodes: readonly string[];
};

/** One change of an import. It omits the values of fields, because they may be secret. */
export type DefinitionChange = {
  readonly action: 'create' | 'update';
  /** queue, exchange, binding, user, vhost, permission, topic_permission, policy, operator_policy, parameter or cluster. */
  readonly kind: string;
  /** Null for objects of the whole cluster. */
  readonly vhost: string | null;
  readonly name: string;
  /** The fields that an update changes. */
  readonly fields: readonly string[];
};

export interface ImportPreview {
  readonly changes: readonly DefinitionChange[];
  readonly skipped: readonly string[];
  /** Names the parameters that cannot work, the policies that lose dead letters, and the new bindings that are suspended. */
  readonly warnings?: readonly string[];
  /** Present if the policies or parameters of the file affect existing queues, exchanges or links. */
  readonly policies?: Preview;
  /** Present if the permissions or topic permissions of the file affect existing users or bindings. */
  readonly permissions?: Preview;
}
