// The process of one offender (a misbehaving client). It runs for some seconds, reports what it did, and ends without
// closing its connections.
//
// In: {name, address, seconds} as JSON, then 'go' over the channel of `fork` when it is ready. Out:
// {isReady}, then {did, told}.
import { once } from 'node:events';
import { Client } from '../support/client.mjs';
import { offenders } from './offenders.mjs';

const { name, address, seconds } = JSON.parse(process.argv[2]);

/** The environment of an offender. */
const world = {
  address,
  seconds,
  /** The time (performance.now()) at which the offender must stop. */
  untilMs: Number.POSITIVE_INFINITY,
  open: (options) => Client.open(address, options),
  /** Ends the preparations. The measurement begins. */
  async begin() {
    process.send({ isReady: true });
    await once(process, 'message');
    world.untilMs = performance.now() + seconds * 1000;
  },
};

const { did, told } = await offenders[name].run(world);
process.send({ did, told: told || 'nothing' }, () => process.exit(0));
