/**
 * The declaration of an operation of the core. It has the form that plugins use, with additions for operations that
 * must look as they do in RabbitMQ or have their own gRPC method.
 *
 * `methods.ts`, `http/operation-routes.ts` and `cli/declared-commands.ts` derive the three transports from it.
 * warrenctl loads the declarations, so they import only types from the rest of the node.
 */
import type { Operation, OperationCall, OperationFields, OperationInput } from '../../plugin-api/operation.ts';
import type { BrokerOperations } from '../operations.ts';
import type { PreviewableOperations } from '../previews/dry-run.ts';
import type { Preview } from '../previews/preview.ts';

/** The part of an operation that can be sent to warrenctl. */
export type Description = Omit<Operation, 'run'>;

export interface CoreOperation<Fields extends OperationFields = OperationFields, Context = BrokerOperations>
  extends Omit<Operation<Fields>, 'run'> {
  /** The heading in the help of warrenctl. */
  readonly group: string;
  /** Replaces the usage line that is derived from the fields. */
  readonly usage?: string;
  banner?(input: OperationInput<Fields>, nodeName: string): string;
  /**
   * A method of admin.proto whose request has these fields. It replaces RunOperation and the route under
   * `/api/operations`. Its command prints only the banner.
   */
  readonly method?: string;
  /** With `method`: a route whose path has all fields. Without it, the HTTP API has its own route, or none. */
  readonly route?: `DELETE /api/${string}`;
  /** @param call absent with `method`, whose route checks only the tag */
  run(input: OperationInput<Fields>, broker: Context, call?: OperationCall): unknown;
  /** Serves `--dry-run`, and the gRPC method with the prefix `Preview`. */
  preview?(input: OperationInput<Fields>, broker: BrokerOperations): Promise<Preview>;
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

/** Like `change`, for an operation that can also run on a copy of the metadata. */
export function previewable<const Fields extends OperationFields>(
  own: Change<Fields, PreviewableOperations>,
): CoreOperation {
  return change({
    ...own,
    preview: (input, { preview }) => preview(async (copy) => void (await own.run(input, copy))),
  });
}
