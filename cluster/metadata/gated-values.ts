/** Finds the values in a command that a node without their feature would store, but misread. Pure. */
import { findField } from '../../proto/amqp091/field-table.ts';
import type { Command } from './commands.ts';
import { PBKDF2_ALGORITHM } from './definitions.ts';
import { hasFeature, needsFeature, type Tables } from './features.ts';
import { withSwitches } from './policy-rules.ts';
import { BEHAVIOUR_PARAMETER, behaviourNameOf } from './quorum-behaviour.ts';

const GROUP_MAX_LENGTH = 'message-group-max-length';

/** Returns why a command must not be proposed yet, or null. */
export function whyTooEarly(command: Command, tables: Tables): string | null {
  if (command.type === 'batch') return command.commands.map((one) => whyTooEarly(one, tables)).find(Boolean) ?? null;
  const limitsGroups = command.type === 'put-policy' && GROUP_MAX_LENGTH in command.policy.definition;
  if (limitsGroups && !hasFeature(tables, 'group_settings'))
    return `${GROUP_MAX_LENGTH} ${needsFeature('group_settings')}`;
  const value = hasFeature(tables, 'rabbitmq_4_4') ? false : gatedValueOf(command);
  return value ? `${value} ${needsFeature('rabbitmq_4_4')}` : null;
}

/** Returns the value that needs the feature `rabbitmq_4_4`. */
function gatedValueOf(command: Command): string | false {
  switch (command.type) {
    case 'put-user':
    case 'change-user':
      return ('user' in command ? command.user : command.changes).hashingAlgorithm === PBKDF2_ALGORITHM && 'PBKDF2';
    case 'declare-queue': {
      const { type, arguments: table } = command.queue;
      return type === 'stream' && findField(table, 'x-stream-initial-offset') !== null && 'x-stream-initial-offset';
    }
    case 'put-parameter': {
      const { name, value } = command.parameter;
      return name === BEHAVIOUR_PARAMETER && behaviourNameOf(value) === '4.4' && `${name} 4.4`;
    }
    case 'put-policy':
      return withSwitches(command.policy.definition) !== command.policy.definition && 'true or false as text';
    default:
      return false;
  }
}
