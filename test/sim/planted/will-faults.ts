/** The rule of MQTT wills (node/plugins/mqtt/session/offline-sessions.ts). */
import type { PlantedFault } from './fault.ts';

const FOLDER = 'node/plugins/mqtt/session';
const by = { test: 'sim/wills.test.ts' };

export const WILL_FAULTS: readonly PlantedFault[] = [
  {
    name: 'a will is marked before it is published',
    file: `${FOLDER}/offline-sessions.ts`,
    from: 'this.marked(record, will)',
    to: 'record',
    by,
  },
  {
    name: 'a silent node keeps the will that it has marked',
    file: `${FOLDER}/offline-sessions.ts`,
    from: 'disconnectedAtMs === null || will?.isSent === true',
    to: 'disconnectedAtMs === null',
    by,
  },
  {
    name: 'a connection waits for the will that another node is publishing',
    file: `${FOLDER}/connected-session.ts`,
    from: 'while (services.offline.isWillElsewhere(claim.key))',
    to: 'while (false)',
    by,
  },
  {
    name: 'a will that waits for a queue is withdrawn when its client returns',
    file: `${FOLDER}/will.ts`,
    from: 'publisher.withdraw?.();',
    to: '',
    by,
  },
  {
    name: 'a node that stops finishes the wills that it has published',
    file: `${FOLDER}/node-sessions.ts`,
    from: 'WILLS_WAIT_MS = 3000',
    to: 'WILLS_WAIT_MS = 0',
    by,
  },
];
