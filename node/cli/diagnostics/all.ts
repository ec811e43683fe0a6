/** All commands of this folder. */
import { eventCommands } from './events.ts';
import { hostCommands } from './host.ts';
import { nodeStateCommands } from './node-state.ts';
import { policySearchCommands } from './policies.ts';
import { queueDiagnosisCommands } from './queues.ts';

export const diagnosticsCommands = [
  ...eventCommands,
  ...hostCommands,
  ...nodeStateCommands,
  ...policySearchCommands,
  ...queueDiagnosisCommands,
];
