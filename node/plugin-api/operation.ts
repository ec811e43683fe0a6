/**
 * An operation for operators. It is declared once, and the node offers it in three ways:
 *
 *   warrenctl NAME ARGUMENTS...
 *   GET /api/operations/NAME, or POST if it changes something
 *   the gRPC method RunOperation
 *
 * The node checks the user and the fields, and writes changes to the audit log. It runs the operation itself, without
 * asking other members. docs/reference/admin-api.md has the details and limits.
 */

export type Json = null | boolean | number | string | readonly Json[] | { readonly [name: string]: Json };

/** Tags of users. An administrator may do everything; `monitoring` and `policymaker` include `management`. */
export type UserTag = 'administrator' | 'monitoring' | 'policymaker' | 'management';

interface ValueByType {
  string: string;
  integer: number;
  /** Any finite number, such as 0.25. */
  number: number;
  boolean: boolean;
  json: Json;
  /** An existing virtual host that the user may access: `--vhost` of warrenctl, and the end of the HTTP path. */
  vhost: string;
}

export interface OperationField {
  readonly type: keyof ValueByType;
  readonly summary?: string;
  /** For warrenctl, required fields are the arguments in their order, and the other fields are options. */
  readonly isRequired?: boolean;
  /** The value of an absent field. Without it, a boolean is false, a virtual host is `/`, and other types are null. */
  readonly default?: Json;
  /** The range of an integer or a number. */
  readonly min?: number;
  readonly max?: number;
  /** Writes the value to the audit log. Set it for the name of the changed object, and never for a secret. */
  readonly isAudited?: boolean;
}

/** By name: lower-case words with underscores. */
export type OperationFields = Readonly<Record<string, OperationField>>;

type AlwaysSet = { isRequired: true } | { default: Json } | { type: 'boolean' | 'vhost' };

/** The checked values of all fields. */
export type OperationInput<Fields extends OperationFields = OperationFields> = {
  readonly [Name in keyof Fields]: ValueByType[Fields[Name]['type']] | (Fields[Name] extends AlwaysSet ? never : null);
};

export interface OperationCall {
  /** Aborted when the time limit of the call has passed. */
  readonly signal: AbortSignal;
  /** Ends the call with a message for the caller. Any other error is a fault, whose text goes only to the log. */
  refuse(reason: string): never;
  /** Rejects, and so ends the call, unless the user has this permission in the operation's virtual host. */
  checkPermission(permission: 'configure' | 'write' | 'read', kind: 'exchange' | 'queue', name: string): Promise<void>;
}

export interface Operation<Fields extends OperationFields = OperationFields> {
  /** Lower-case words with underscores, such as `list_shards`. */
  readonly name: string;
  /** One sentence for the help of warrenctl and the OpenAPI document. */
  readonly summary: string;
  readonly fields?: Fields;
  /** The tag that a user of the HTTP API needs. */
  readonly tag: UserTag;
  readonly isChange: boolean;
  /** Returns a JSON value, nothing, or a promise of these. warrenctl prints a list of objects as a table. */
  run(input: OperationInput<Fields>, call: OperationCall): unknown;
}
