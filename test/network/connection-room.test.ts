/**
 * Goal: connections never use the file descriptors that the node needs, and silent connections do not lock out other
 * clients.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { descriptorLimits, parseDescriptorsMax } from '../../cluster/transport/peer/descriptors.ts';
import { ConnectionRoom, type Shortage } from '../../node/network/accept/connection-room.ts';
import { type DescriptorReaders, RoomWatch } from '../../node/network/accept/room-watch.ts';

/** A fake table of file descriptors, with silent connections of which the oldest can be closed. */
class Sockets {
  readonly room: ConnectionRoom;
  readonly shortages: Shortage[] = [];
  /** Numbers of the open descriptors. */
  readonly open = new Set<number>();
  private readonly silent: number[] = [];

  constructor(descriptors: number, connections: number) {
    const handshakes = { giveUpOldest: () => this.giveUpOldest() };
    this.room = new ConnectionRoom(
      { descriptors, connections },
      handshakes,
      (shortage) => void this.shortages.push(shortage),
    );
  }

  get lowestFree(): number {
    let descriptor = 0;
    while (this.open.has(descriptor)) descriptor++;
    return descriptor;
  }

  connect(isSilent: boolean): boolean {
    const descriptor = this.lowestFree;
    this.open.add(descriptor);
    const isIn = this.room.enter(descriptor);
    if (!isIn) this.open.delete(descriptor);
    else if (isSilent) this.silent.push(descriptor);
    return isIn;
  }

  close(descriptor: number): void {
    this.open.delete(descriptor);
    this.room.leave(descriptor);
  }

  private giveUpOldest(): boolean {
    const oldest = this.silent.shift();
    if (oldest === undefined) return false;
    this.open.delete(oldest);
    this.room.leave(oldest);
    return true;
  }
}

test('silent connections are closed for new ones, and descriptors stay below the limit', () => {
  const sockets = new Sockets(100, Infinity);
  for (let count = 0; count < 1000; count++) {
    assert.equal(sockets.connect(true), true);
    assert.ok(sockets.open.size <= 101, `${sockets.open.size} of 100 after ${count}`);
  }
  for (let count = 0; count < 100; count++) assert.equal(sockets.connect(false), true, 'a login');
  assert.equal(sockets.connect(false), false);
  sockets.close(50);
  assert.equal(sockets.connect(false), true);
  assert.equal(sockets.room.count, sockets.open.size);
});

test('connection_max counts open connections, whatever their descriptors', () => {
  const sockets = new Sockets(100, 2);
  assert.deepEqual(
    [1, 2, 3].map(() => sockets.connect(false)),
    [true, true, false],
  );
  assert.deepEqual(sockets.shortages, ['connections']);
  sockets.close(0);
  assert.equal(sockets.connect(false), true);
});

test('a warning lasts until ten consecutive checks have found enough descriptors', () => {
  const raised: string[] = [];
  const warnings = {
    raise: (name: string) => void raised.push(`+${name}`),
    clear: (name: string) => void raised.push(`-${name}`),
  };
  const sockets = new Sockets(10, Infinity);
  const readers: DescriptorReaders = { lowestFree: () => sockets.lowestFree, used: () => sockets.open.size };
  const watch = new RoomWatch({ total: 16, clients: 10, links: 13 }, readers, warnings);
  let look = (): void => {};
  const every = (_intervalMs: number, run: () => void): (() => void) => {
    look = run;
    return () => {};
  };
  watch.start(sockets.room, { every });
  for (let count = 0; count < 10; count++) sockets.connect(false);
  look();
  assert.deepEqual(raised, ['+no-room-descriptors']);
  const shown = { descriptorLimit: 16, descriptorsUsed: 10, socketLimit: 10, socketsUsed: 10 };
  assert.deepEqual(watch.status(sockets.room), shown);
  sockets.close(3);
  for (let count = 0; count < 9; count++) look();
  assert.equal(raised.length, 1);
  for (let count = 0; count < 20; count++) look();
  assert.deepEqual(raised, ['+no-room-descriptors', '-no-room-descriptors']);
});

test('some descriptors are reserved for files, links and operators, unless there is no limit', () => {
  const line = 'Max open files            1024                 4096                 files     \n';
  assert.equal(parseDescriptorsMax(`Max processes  7  7  processes\n${line}`), 1024);
  assert.equal(
    parseDescriptorsMax('Max open files            unlimited            unlimited            files'),
    Infinity,
  );
  assert.equal(parseDescriptorsMax(''), Infinity);
  assert.equal(parseDescriptorsMax('Max open files  0  0  files'), Infinity);
  assert.equal(parseDescriptorsMax('Max open files  18446744073709551614  unlimited  files'), 2 ** 31 - 1);
  for (const [total, clients, links] of [
    [64, 48, 56],
    [200, 168, 184],
    [1024, 960, 992],
    [1_048_576, 1_048_320, 1_048_448],
    [Infinity, Infinity, Infinity],
  ] as const) {
    assert.deepEqual(descriptorLimits(total), { total, clients, links });
  }
});
