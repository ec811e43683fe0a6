/**
 * Makes the raft library ("the port", see port.ts) loadable without the rest of its package. The port needs one
 * constant of a file that imports a whole messaging framework. So a replacement for that file is put into the module
 * cache first.
 *
 * Import this file before the port. The bundle in `dist` replaces the same file at build time, and does not
 * contain this one.
 */
import { createRequire, Module } from 'node:module';

const require = createRequire(import.meta.url);
const id = require.resolve('@coaty/consensus.raft/non-ported/raft-controller.js');
if (require.cache[id] === undefined) {
  const stub = new Module(id);
  stub.filename = id;
  stub.loaded = true;
  stub.exports = { emptyRaftData: null };
  require.cache[id] = stub;
}
