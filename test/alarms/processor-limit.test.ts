/** Reads the processor limit of a container. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { processorLimit } from '../../node/alarms/processor-limit.ts';

test('the processor limit is the smallest one of the control group and its ancestors, and at most one core', () => {
  const cases: readonly [groups: string, files: Readonly<Record<string, string>>, millicores: number][] = [
    ['', {}, 1000],
    ['0::/', { 'cpu.max': '20000 100000' }, 200],
    ['0::/', { 'cpu.max': 'max 100000' }, 1000],
    ['0::/', { 'cpu.max': '400000 100000' }, 1000],
    ['0::/pod/node', { 'pod/node/cpu.max': 'max 100000', 'pod/cpu.max': '25000 50000' }, 500],
    ['2:cpu,cpuacct:/a', { 'cpu/a/cpu.cfs_quota_us': '30000', 'cpu/a/cpu.cfs_period_us': '100000' }, 300],
    ['2:cpu,cpuacct:/hidden', { 'cpu/cpu.cfs_quota_us': '30000', 'cpu/cpu.cfs_period_us': '100000' }, 300],
    ['1:cpu:/', { 'cpu/cpu.cfs_quota_us': '-1', 'cpu/cpu.cfs_period_us': '100000' }, 1000],
  ];
  for (const [groups, files, millicores] of cases) {
    const readText = (path: string): string | null => {
      const text = path === '/proc/self/cgroup' ? groups : files[path.replace('/sys/fs/cgroup/', '')];
      return text === undefined ? null : `${text}\n`;
    };
    assert.equal(processorLimit({ readText }), millicores, JSON.stringify(files));
  }
});
