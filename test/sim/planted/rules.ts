/**
 * Lists the rules of the cluster. Each entry has a way to break the rule, and names the check that must detect this.
 * `planted/main` runs them.
 *
 * Rules that a small change can't break are not included: rules epoch-history and one-database (related writes share
 * one batch), and rule publisher-id (ids are assigned once).
 */
import { CLIENT_FAULTS } from './client-faults.ts';
import { DAMAGE_FAULTS } from './damage-faults.ts';
import { DELIVERY_FAULTS } from './delivery-faults.ts';
import { DISK_FAULTS } from './disk-faults.ts';
import type { PlantedFault } from './fault.ts';
import { LETTER_FAULTS } from './letter-faults.ts';
import { LINK_FAULTS } from './link-faults.ts';
import { LOG_FAULTS } from './log-faults.ts';
import { RECORD_FAULTS } from './record-faults.ts';
import { STANDBY_FAULTS } from './standby-faults.ts';
import { TASK_FAULTS } from './task-faults.ts';
import { WAIT_FAULTS } from './wait-faults.ts';
import { WILL_FAULTS } from './will-faults.ts';

export const PLANTED: readonly PlantedFault[] = [
  ...LOG_FAULTS,
  ...RECORD_FAULTS,
  ...CLIENT_FAULTS,
  ...DELIVERY_FAULTS,
  ...LETTER_FAULTS,
  ...DISK_FAULTS,
  ...LINK_FAULTS,
  ...DAMAGE_FAULTS,
  ...TASK_FAULTS,
  ...WAIT_FAULTS,
  ...WILL_FAULTS,
  ...STANDBY_FAULTS,
];
