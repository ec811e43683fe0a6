/**
 * Raising and clearing the memory and disk alarms, with fake readings and timers.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { AlarmName } from '../../node/alarms/alarm-setter.ts';
import { DiskMonitor, diskLimit } from '../../node/alarms/disk-monitor.ts';
import { GLANCE_INTERVAL_MS, MemoryMonitor, memoryLimits, STUCK_CHECKS_MAX } from '../../node/alarms/memory-monitor.ts';
import { SystemMemoryReaders } from '../../node/alarms/process-memory.ts';
import { totalMemoryBytes } from '../../node/alarms/total-memory.ts';
import type { Repeater } from '../../node/base/repeaters.ts';
import { MemoryHolder } from '../../node/broker/front-end/client-memory.ts';
import { silentLog } from '../../node/logging/log.ts';
import { CacheBudget, CacheMap } from '../../proto/base/collections/cache-budget.ts';
import { clientMemoryOf } from '../support/limits.ts';

class ManualRepeater implements Repeater {
  private readonly runs = new Set<() => void>();

  every(_intervalMs: number, run: () => void): () => void {
    this.runs.add(run);
    return () => void this.runs.delete(run);
  }

  async tick(): Promise<void> {
    for (const run of this.runs) run();
    await new Promise((resolve) => setImmediate(resolve));
  }

  get isRunning(): boolean {
    return this.runs.size > 0;
  }
}

function recorder() {
  const events: string[] = [];
  let wasLow = false;
  return {
    events,
    onDiskSpace(space: { readonly isLow: boolean } | null) {
      if (wasLow !== space!.isLow) events.push(`disk ${space!.isLow}`);
      wasLow = space!.isLow;
    },
    set: (name: AlarmName, isRaised: boolean) => void events.push(`${name} ${isRaised}`),
    setMemoryCritical: (isCritical: boolean) => void events.push(`critical ${isCritical}`),
  };
}

/** Returns a monitor with a watermark of 10,000 bytes and a heap limit of 1000. Garbage counts until collected. */
function memoryWorld(heapLimitBytes = 1000) {
  const readings = { residentBytes: 0, inUseBytes: 0, heapUsedBytes: 0, garbageBytes: 0, collections: 0, collectMs: 1 };
  const caches = new CacheBudget();
  const readers = {
    read: () => ({
      residentBytes: readings.residentBytes,
      inUseBytes: readings.inUseBytes + readings.garbageBytes + caches.bytes,
      heapUsedBytes: readings.heapUsedBytes,
      heapLimitBytes,
    }),
    collect: () => {
      readings.collections++;
      readings.garbageBytes = 0;
      return readings.collectMs;
    },
  };
  const repeater = new ManualRepeater();
  const alarms = recorder();
  const limits = { limitBytes: 10_000, ceilingBytes: 20_000 };
  const unfinished = clientMemoryOf();
  const monitor = new MemoryMonitor(limits, readers, repeater, alarms, unfinished, caches, silentLog);
  /** Adds unfinished work of one client. Its refusal is recorded as an event. */
  const hold = (bytes: number): void =>
    new MemoryHolder(unfinished, '/', { onMemoryRefused: () => alarms.events.push(`refused ${bytes}`) }).add(
      'kept',
      bytes,
    );
  return { readings, repeater, alarms, monitor, hold, caches };
}

const MB = 1_000_000;
for (const [name, limitBytes, held, fallBytes, refused] of [
  ['that keeps an alarm from ending is refused, the largest half first', 200 * MB, [10, 20, 25, 15], 0, [25, 20]],
  ['is kept if the alarm would stay without it', 50 * MB, [10, 20], 0, []],
  ['is kept while memory is being freed', 200 * MB, [10, 20, 25, 15], MB / 4, []],
] as const) {
  test(`unfinished work ${name}`, async () => {
    const { readings, repeater, alarms, monitor, hold } = memoryWorld();
    monitor.start();
    monitor.setLimits({ limitBytes, ceilingBytes: 1000 * MB });
    for (const megabytes of held) hold(megabytes * MB);
    readings.inUseBytes = 210 * MB;
    for (let i = 0; i < STUCK_CHECKS_MAX + 4; i++) {
      if (i === STUCK_CHECKS_MAX - 1) assert.deepEqual(alarms.events, ['memory true']);
      await repeater.tick();
      readings.inUseBytes -= fallBytes;
    }
    assert.deepEqual(alarms.events, ['memory true', ...refused.map((megabytes) => `refused ${megabytes * MB}`)]);
  });
}

test('caches that are filled again and again never raise the memory alarm', async () => {
  const { readings, repeater, alarms, monitor, caches } = memoryWorld(MB);
  const cache = new CacheMap<number, number>(caches, 1000);
  monitor.start();
  await repeater.tick();
  readings.inUseBytes = 9900;
  const sizes: number[] = [];
  for (let check = 0; check < 7; check++) {
    for (let key = 0; cache.reserve(100); key++) cache.set(key, key);
    sizes.push(caches.bytes);
    await repeater.tick();
  }
  assert.deepEqual([sizes, alarms.events], [[500, 0, 0, 0, 0, 500, 0], []]);
});

test('the memory alarm is raised above the watermark and cleared only well below it', async () => {
  const { readings, repeater, alarms, monitor } = memoryWorld();
  monitor.start();
  for (const inUseBytes of [10_000, 10_001, 10_500, 9_800, 8_001, 8_000, 9_900]) {
    readings.inUseBytes = inUseBytes;
    await repeater.tick();
    await repeater.tick();
  }
  assert.deepEqual(alarms.events, ['memory true', 'memory false']);
});

for (const [ceilingBytes, events] of [
  [500 * MB, ['memory true']],
  [800 * MB, []],
] as const) {
  test(`between two checks, memory at a third of the way to a ceiling of ${ceilingBytes / MB} MB raises ${events.length} alarms`, async () => {
    const { readings, repeater, alarms, monitor } = memoryWorld();
    monitor.start();
    monitor.setLimits({ limitBytes: 200 * MB, ceilingBytes });
    readings.inUseBytes = (400 * MB + ceilingBytes) / 3;
    monitor.glance(0);
    readings.inUseBytes++;
    monitor.glance(GLANCE_INTERVAL_MS - 1);
    assert.deepEqual(alarms.events, []);
    monitor.glance(GLANCE_INTERVAL_MS);
    assert.deepEqual(alarms.events, events);
    monitor.stop();
    assert.ok(!repeater.isRunning);
  });
}

test('a V8 heap near its limit raises the memory alarm, even in a small process', async () => {
  const { readings, repeater, alarms, monitor } = memoryWorld();
  monitor.start();
  for (const heapUsedBytes of [800, 801, 641, 640]) {
    readings.heapUsedBytes = heapUsedBytes;
    await repeater.tick();
    await repeater.tick();
  }
  assert.deepEqual(alarms.events, ['memory true', 'memory false']);
});

test('free memory that the allocator retains just below the ceiling does not prolong an alarm', async () => {
  const { readings, repeater, alarms, monitor } = memoryWorld();
  monitor.start();
  readings.residentBytes = 19_999;
  for (const inUseBytes of [19_000, 1000]) {
    readings.inUseBytes = inUseBytes;
    await repeater.tick();
    await repeater.tick();
  }
  assert.deepEqual(alarms.events, ['memory true', 'memory false']);
});

test('free memory that the allocator retains raises no alarm below the ceiling', async () => {
  const { readings, repeater, alarms, monitor } = memoryWorld();
  monitor.start();
  for (const residentBytes of [15_000, 20_000, 20_001, 19_500, 16_000, 15_000]) {
    readings.residentBytes = residentBytes;
    await repeater.tick();
    await repeater.tick();
  }
  assert.deepEqual(alarms.events, ['memory true', 'memory false']);
});

test('garbage above the watermark triggers a collection instead of an alarm', async () => {
  const { readings, repeater, alarms, monitor } = memoryWorld();
  monitor.start();
  readings.garbageBytes = 15_000;
  for (let check = 1; check <= 3; check++) await repeater.tick();
  assert.equal(readings.collections, 1);
  assert.deepEqual(alarms.events, []);
});

test('garbage that passes the watermark before every check raises no alarm', async () => {
  const { readings, repeater, alarms, monitor } = memoryWorld();
  monitor.start();
  readings.collectMs = 200;
  for (let check = 0; check < 10; check++) {
    readings.garbageBytes = 15_000;
    await repeater.tick();
  }
  assert.deepEqual(alarms.events, []);
});

for (const [collectMs, events] of [
  [50, []],
  [200, ['memory true']],
] as const) {
  test(`close to the watermark, garbage raises ${events.length} alarms if a collection takes ${collectMs} ms`, async () => {
    const { readings, repeater, alarms, monitor } = memoryWorld();
    monitor.start();
    Object.assign(readings, { inUseBytes: 9000, collectMs });
    for (let check = 0; check < 10; check++) {
      readings.garbageBytes = 2000;
      await repeater.tick();
    }
    assert.deepEqual(alarms.events, events);
  });
}

test('an alarm caused only by garbage is cleared by the next collection', async () => {
  const { readings, repeater, alarms, monitor } = memoryWorld();
  monitor.start();
  readings.inUseBytes = 11_000;
  for (let check = 1; check <= 2; check++) await repeater.tick();
  assert.deepEqual(alarms.events, ['memory true']);
  readings.inUseBytes = 1000;
  readings.garbageBytes = 9_500;
  for (let check = 1; check <= 5; check++) await repeater.tick();
  assert.deepEqual(alarms.events, ['memory true', 'memory false']);
});

test('memory is critical above 90% of the heap limit, or when the memory in use exceeds the ceiling', async () => {
  for (const [name, atLimit, above, below] of [
    ['heapUsedBytes', 900, 901, 720],
    ['inUseBytes', 20_000, 20_001, 16_000],
  ] as const) {
    const { readings, repeater, alarms, monitor } = memoryWorld();
    monitor.start();
    for (const bytes of [atLimit, above, below + 1, below, 0]) {
      readings[name] = bytes;
      for (let check = 0; check < 2; check++) await repeater.tick();
    }
    assert.deepEqual(alarms.events, ['memory true', 'critical true', 'critical false', 'memory false'], name);
  }
});

test('garbage collection takes at most a twentieth of the time', async () => {
  const { readings, repeater, monitor } = memoryWorld();
  monitor.start();
  readings.inUseBytes = 11_000;
  readings.collectMs = 500;
  for (let check = 0; check < 400; check++) await repeater.tick();
  assert.equal(readings.collections, 10, 'each 500 ms in 10 s, of 100 s');
});

test('real readings are consistent with each other, and a collection returns its duration', () => {
  const readers = new SystemMemoryReaders(0);
  const before = readers.read();
  assert.ok(before.inUseBytes <= before.residentBytes && before.inUseBytes > before.heapUsedBytes);
  assert.ok(before.heapUsedBytes < before.heapLimitBytes);
  assert.ok(readers.collect() > 0);
});

test('a pause of the process during a collection does not delay the next collection', (t) => {
  const pauseMs = 600_000;
  let nowMs = 0;
  t.mock.method(performance, 'now', () => (nowMs += pauseMs));
  assert.ok(new SystemMemoryReaders(0).collect() < pauseMs);
});

test('a node that starts above the watermark starts blocked', () => {
  const { readings, alarms, monitor } = memoryWorld();
  readings.inUseBytes = 20_000;
  monitor.start();
  assert.deepEqual(alarms.events, ['memory true']);
  assert.equal(monitor.status().isRaised, true);
});

test('a stopped monitor has no timer', () => {
  const { repeater, monitor } = memoryWorld();
  monitor.start();
  assert.equal(repeater.isRunning, true);
  monitor.stop();
  assert.equal(repeater.isRunning, false);
});

test('a watermark of 0 raises a permanent alarm; the ceiling is half-way between the watermark and the total memory', () => {
  const relative = (fraction: number) => memoryLimits({ type: 'relative', fraction }, 1e9);
  assert.deepEqual(relative(0), { limitBytes: 0, ceilingBytes: 5e8 });
  assert.deepEqual(relative(0.4), { limitBytes: 4e8, ceilingBytes: 7e8 });
  assert.deepEqual(memoryLimits({ type: 'absolute', bytes: 123 }, 1023), { limitBytes: 123, ceilingBytes: 573 });
  assert.deepEqual(memoryLimits({ type: 'absolute', bytes: 3e9 }, 1e9), { limitBytes: 3e9, ceilingBytes: 3e9 });
});

test('the disk alarm follows the free space', async () => {
  let freeBytes = 1000;
  const repeater = new ManualRepeater();
  const alarms = recorder();
  const monitor = new DiskMonitor(1000, { freeBytes: async () => freeBytes }, repeater, alarms, silentLog);
  await monitor.start();
  for (const bytes of [999, 1000, 1049, 1050, 1000]) {
    freeBytes = bytes;
    await repeater.tick();
  }
  assert.deepEqual(alarms.events, ['disk true', 'disk false']);
});

test('writes cause checks of the disk between two ticks, and data that waits to be written counts as used', async () => {
  const mebi = 1024 * 1024;
  let freeBytes = 400 * mebi;
  const alarms = recorder();
  const reader = { freeBytes: async () => freeBytes, unwrittenBytes: () => 20 * mebi };
  const monitor = new DiskMonitor(300 * mebi, reader, new ManualRepeater(), alarms, silentLog);
  await monitor.start();
  while (alarms.events.length === 0 && freeBytes > 0) {
    freeBytes -= mebi;
    monitor.onWrite(mebi);
    await Promise.resolve();
  }
  assert.deepEqual([alarms.events, freeBytes / mebi], [['disk true'], 318]);
});

test('a failed reading of free space leaves the alarm unchanged, and is retried', async () => {
  let answer: () => Promise<number> = async () => 1;
  const repeater = new ManualRepeater();
  const alarms = recorder();
  const monitor = new DiskMonitor(1000, { freeBytes: () => answer() }, repeater, alarms, silentLog);
  await monitor.start();
  answer = () => Promise.reject(new Error('gone'));
  await repeater.tick();
  assert.equal(monitor.status().isRaised, true);
  answer = async () => 5000;
  await repeater.tick();
  assert.deepEqual(alarms.events, ['disk true', 'disk false']);
});

test('free space is not read again while a reading is pending', async () => {
  let asked = 0;
  const repeater = new ManualRepeater();
  const reader = { freeBytes: () => new Promise<number>(() => void asked++) };
  const monitor = new DiskMonitor(1000, reader, repeater, recorder(), silentLog);
  void monitor.start();
  await repeater.tick();
  await repeater.tick();
  assert.equal(asked, 1);
  monitor.stop();
});

test('the default disk limit is raised to the minimum for the database; a lower configured one applies with a warning', () => {
  const mebi = 1024 * 1024;
  const small = { type: 'absolute', bytes: 50_000_000 } as const;
  assert.deepEqual(diskLimit(small, false, 8 * mebi, 1e9), { bytes: 272 * mebi, warning: null });
  const set = diskLimit(small, true, 8 * mebi, 1e9);
  assert.equal(set.bytes, 50_000_000);
  assert.match(set.warning ?? '', /disk_free_limit is 50000000 bytes; below 285212672/);
  assert.deepEqual(diskLimit({ type: 'relative', fraction: 1.5 }, true, 8 * mebi, 1e9), {
    bytes: 1.5e9,
    warning: null,
  });
});

test('total memory is the lowest limit of the machine, the cgroup (v1 or v2) and its parents', () => {
  const cases: readonly (readonly [name: string, files: Readonly<Record<string, string>>, bytes: number])[] = [
    ['none', {}, 1000],
    ['v2', { '/proc/self/cgroup': '0::/a/b\n', '/sys/fs/cgroup/a/b/memory.max': '500\n' }, 500],
    [
      'v2, parent',
      {
        '/proc/self/cgroup': '0::/a/b\n',
        '/sys/fs/cgroup/a/b/memory.max': 'max\n',
        '/sys/fs/cgroup/a/memory.max': '300\n',
      },
      300,
    ],
    ['v2, own root', { '/proc/self/cgroup': '0::/\n', '/sys/fs/cgroup/memory.max': '400\n' }, 400],
    ['v1', { '/proc/self/cgroup': '5:cpu,memory:/x\n', '/sys/fs/cgroup/memory/x/memory.limit_in_bytes': '200\n' }, 200],
    [
      'v1, no limit',
      { '/proc/self/cgroup': '5:memory:/\n', '/sys/fs/cgroup/memory/memory.limit_in_bytes': '9223372036854771712\n' },
      1000,
    ],
    ['above the machine', { '/proc/self/cgroup': '0::/a\n', '/sys/fs/cgroup/a/memory.max': '5000\n' }, 1000],
  ];
  for (const [name, files, bytes] of cases) {
    assert.equal(totalMemoryBytes({ readText: (path) => files[path] ?? null, machineBytes: () => 1000 }), bytes, name);
  }
});

test('a size of memory that is zero or absurd is unknown, and 1 GiB is assumed if no size is known', () => {
  for (const [machineBytes, limit, bytes] of [
    [0, '400\n', 400],
    [2 ** 64, '400\n', 400],
    [1000, '0\n', 1000],
    [1000, '', 1000],
    [0, null, 2 ** 30],
    [2 ** 64, '18446744073709551615\n', 2 ** 30],
  ] as const) {
    assert.equal(totalMemoryBytes({ readText: () => limit, machineBytes: () => machineBytes }), bytes);
  }
});
