/** Derives the methods of the admin service from the declared operations. */

import { isObject, type JsonObject } from '../../../proto/base/text/json.ts';
import { AdminRefusal } from '../../base/admin-refusal.ts';
import type { Operation, OperationInput } from '../../plugin-api/operation.ts';
import { type Fields, textField } from '../admin-codec.ts';
import { describeCall } from '../audit/admin-audit.ts';
import { change, question, throwForOperator } from '../method-kinds.ts';
import type { AdminMethod, BrokerOperations } from '../operations.ts';
import { lineOf, summaryLines } from '../previews/lines.ts';
import { auditedInput, coreOperations, genericOperations } from './all.ts';
import { callOperation } from './call.ts';
import type { CoreOperation, Description } from './declaration.ts';
import { checkedInput, jsonOf } from './input.ts';

export const declaredMethods: Readonly<Record<string, AdminMethod>> = {
  ...Object.fromEntries(coreOperations.flatMap(ownMethods)),
  RunOperation: {
    kind: 'unary',
    isChange: true,
    describe: (broker, request) => {
      const operation = operationOf(broker, request);
      const isChange = operation.isChange && !(isCorePreview(operation) && givenOf(request)['dry_run'] === true);
      return isChange ? describeCall(operation.name, auditedInput(operation, givenOf(request))) : null;
    },
    handle: async (broker, request) => {
      const operation = operationOf(broker, request);
      const input = checkedInput(operation.fields ?? {}, givenOf(request));
      return { resultJson: await callOperation(operation, input, broker).catch(throwForOperator) };
    },
  },
};

/** A preview has its own method. A flag in the request would be unsafe: an older node would ignore it. */
function ownMethods({ method, fields = {}, isChange, run, previewBy }: CoreOperation): [string, AdminMethod][] {
  if (method === undefined) return [];
  // Several methods share a message, which may therefore have more fields. protobuf has checked the types.
  const inputOf = (request: Fields) =>
    Object.fromEntries(Object.keys(fields).map((name) => [name, request[name] ?? null])) as OperationInput;
  const own = (isChange ? change : question)((broker, request) => run(inputOf(request), broker, null));
  const dryRun = question((broker, request) => previewReply(run, inputOf(request), broker));
  return Object.entries({ [method]: own, ...(previewBy === 'method' && { [`Preview${method}`]: dryRun }) });
}

/** RunOperation also serves the previews and guards that admin.proto lacks. An older node refuses such a call. */
function operationOf(broker: BrokerOperations, request: Fields): Operation {
  const wanted = textField(request, 'name');
  const core = coreOperations.find((operation) => operation.name === wanted && isCorePreview(operation));
  const operation: Operation | undefined =
    core === undefined
      ? genericOperations(broker, null).find(({ name }) => name === wanted)
      : {
          ...core,
          fields: { ...core.fields, dry_run: { type: 'boolean' } },
          run: ({ dry_run, ...input }) =>
            dry_run ? previewReply(core.run, input, broker) : core.run(input, broker, null),
        };
  if (operation !== undefined) return operation;
  throw new AdminRefusal('no-operation', `this node has no operation '${wanted.slice(0, 100)}'`);
}

function isCorePreview(operation: Description): boolean {
  return 'previewBy' in operation && operation.previewBy === 'operation';
}

function givenOf(request: Fields): JsonObject {
  const given = jsonOf('input_json', textField(request, 'inputJson') || '{}');
  if (isObject(given)) return given;
  throw new AdminRefusal('invalid', 'input_json: expected a JSON object');
}

async function previewReply(
  run: CoreOperation['run'],
  input: OperationInput,
  broker: BrokerOperations,
): Promise<Fields> {
  // Safe: a previewable operation takes only `ChangingOperations`.
  const preview = await broker.preview((operations) => run(input, operations as BrokerOperations, null), null);
  const { objects, object_count: changeCount, dropped_messages: count, until = null } = preview;
  return { changes: objects.map(lineOf), effects: summaryLines(preview), changeCount, count, until };
}
