/**
 * The declaration of an operation of the core. It has the form that plugins use, with additions for operations that
 * must look as they do in RabbitMQ or have their own gRPC method.
 *
 * `methods.ts`, `http/operation-routes.ts` and `cli/declared-commands.ts` derive the three transports from it.
 * warrenctl loads the declarations, so they import only types from the rest of the node.
 */

import type { Operation, OperationFields, OperationInput } from '../../plugin-api/operation.ts';
import type { ActingUser } from '../actor.ts';
import type { BrokerOperations } from '../operations.ts';
import type { ChangingOperations } from '../previews/dry-run.ts';

/** The part of an operation that can be sent to warrenctl. */
export type Description = Omit<Operation, 'run'>;

export interface CoreOperation<Fields extends OperationFields = OperationFields, Context = BrokerOperations>
  extends Omit<Operation<Fields>, 'run'> {
  /** The heading in the help of warrenctl. */
  readonly group: string;
  /** Replaces the usage line that is derived from the fields. */
  readonly usage?: string;
  /** An optional field that warrenctl takes after the required ones, instead of as an option. */
  readonly lastArgument?: string;
  banner?(input: OperationInput<Fields>, nodeName: string): string;
  /** Prints the reply of `method`. */
  report?(reply: Readonly<Record<string, unknown>>, say: (text: string) => void, warn: (text: string) => void): void;
  /**
   * A method of admin.proto whose request has these fields, except `until`. It replaces RunOperation and the route under
   * `/api/operations`.
   */
  readonly method?: string;
  /** @param user null for an operator */
  run(input: OperationInput<Fields>, broker: Context, user: ActingUser | null): unknown;
  /** How `--dry-run` reaches the node: by the gRPC method with the prefix `Preview`, or by RunOperation. */
  readonly previewBy?: 'method' | 'operation';
}

type Change<Fields extends OperationFields, Context> = Omit<CoreOperation<Fields, Context>, 'tag' | 'isChange'> &
  Partial<Pick<Operation, 'tag'>>;

export const TEXT = { type: 'string', isRequired: true } as const;
export const VHOST = { type: 'vhost' } as const;

/** Declares an operation that changes something. By default, it needs the tag administrator. */
export function change<const Fields extends OperationFields>(own: Change<Fields, BrokerOperations>): CoreOperation {
  return { tag: 'administrator', isChange: true, ...own } as CoreOperation; // the transports check the input
}

/** Declares an operation that changes nothing. By default, it needs the tag monitoring. */
export function question<const Fields extends OperationFields>(own: Change<Fields, BrokerOperations>): CoreOperation {
  return { ...change({ tag: 'monitoring', ...own }), isChange: false };
}

export const UNTIL = { type: 'string' } as const;

/** Like `change`, for an operation with a preview. admin.proto has methods only for the previews of settings. */
export function previewable<const Fields extends OperationFields>(
  own: Change<Fields, ChangingOperations>,
): CoreOperation {
  return change({ previewBy: 'method', ...own });
}
