// Loaded into the copy of a node (`--import`). It lets every outgoing connection fail, so that the copy never meets the
// running cluster, whose addresses are in its data.
import { Socket } from 'node:net';

Socket.prototype.connect = function () {
  process.nextTick(() => this.destroy(new Error('this copy has no network')));
  return this;
};
