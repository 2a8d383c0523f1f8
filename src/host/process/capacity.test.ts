/** Cores and spare memory under the cgroup layouts of systemd, Kubernetes and Docker. */
import assert from 'node:assert/strict'
import { availableParallelism, totalmem } from 'node:os'
import { test } from 'node:test'
import { idleCpuMs, memoryLimitBytes, type SystemInfo, spareMemoryBytes, usableCores } from './capacity.ts'

function capacity(files: Record<string, string>): [cores: number, bytes: number] {
  const system: SystemInfo = { cores: () => 16, availableBytes: () => 9000, read: (path) => files[path] ?? '' }
  return [usableCores(system), spareMemoryBytes(system)]
}

const V2 = {
  '/proc/self/cgroup': '0::/pod/agent\n',
  '/proc/self/mountinfo': '35 24 0:30 / /sys/fs/cgroup rw,nosuid shared:9 - cgroup2 cgroup2 rw,nsdelegate\n',
  '/sys/fs/cgroup/pod/agent/cpu.max': 'max 100000\n',
  '/sys/fs/cgroup/pod/agent/memory.max': 'max\n',
  '/sys/fs/cgroup/pod/agent/memory.current': '100\n',
}

test('without limits, the machine counts', () => {
  assert.deepEqual(capacity({}), [16, 9000])
  assert.deepEqual(capacity(V2), [16, 9000])
})

test('the tightest cgroup v2 limit counts, also that of a parent', () => {
  const files = {
    ...V2,
    '/sys/fs/cgroup/pod/cpu.max': '350000 100000\n',
    '/sys/fs/cgroup/pod/memory.max': '1000\n',
    '/sys/fs/cgroup/pod/memory.current': '700\n',
    '/sys/fs/cgroup/pod/memory.stat': 'anon 400\ninactive_file 200\nactive_file 100\n',
  }
  assert.deepEqual(capacity(files), [3, 500])
  const own = { '/sys/fs/cgroup/pod/agent/cpu.max': '50000 100000\n', '/sys/fs/cgroup/pod/agent/memory.high': '90\n' }
  assert.deepEqual(capacity({ ...files, ...own }), [1, 0])
})

test('cgroup v1 takes precedence in a hybrid hierarchy, of which a container sees a subtree', () => {
  const files = {
    '/proc/self/cgroup': '5:cpuset:/\n4:memory:/docker/a b/inner\n2:cpu,cpuacct:/docker/a b/inner\n0::/\n',
    '/proc/self/mountinfo': [
      '1 0 0:1 / /cg/unified rw - cgroup2 cgroup2 rw',
      '2 0 0:2 / /cg/cpuset rw - cgroup cgroup rw,cpuset',
      '3 0 0:3 /docker/other /cg/other rw - cgroup cgroup rw,cpu,cpuacct',
      '4 0 0:3 /docker/a\\040b /cg/cpu rw - cgroup cgroup rw,cpu,cpuacct',
      '5 0 0:4 /docker/a\\040b /cg/memory rw - cgroup cgroup rw,memory',
    ].join('\n'),
    '/cg/cpu/cpu.cfs_quota_us': '200000\n',
    '/cg/cpu/cpu.cfs_period_us': '100000\n',
    '/cg/cpu/inner/cpu.cfs_quota_us': '-1\n',
    '/cg/cpu/inner/cpu.cfs_period_us': '100000\n',
    '/cg/memory/inner/memory.limit_in_bytes': '9223372036854771712\n',
    '/cg/memory/memory.limit_in_bytes': '2000\n',
    '/cg/memory/memory.usage_in_bytes': '1500\n',
    '/cg/memory/memory.stat': 'inactive_file 1\ntotal_inactive_file 300\n',
  }
  assert.deepEqual(capacity(files), [2, 800])
})

test('the figures of this machine are within its size', () => {
  assert.ok(Number.isInteger(usableCores()) && usableCores() >= 1 && usableCores() <= availableParallelism())
  assert.ok(spareMemoryBytes() >= 0 && spareMemoryBytes() <= totalmem())
})

test('idle time includes waiting for I/O, and is unknown without /proc', () => {
  const idleOf = (stat: string) => idleCpuMs({ cores: () => 2, availableBytes: () => 0, read: () => stat })
  assert.equal(idleOf('cpu  10 1 20 300 40 0 5 0 0 0\ncpu0 5 1 10 150 20 0 5 0 0 0\n'), 3400)
  assert.equal(idleOf(''), undefined)
})

test('the memory limit is the lowest that the kernel enforces', () => {
  const limit = (files: Record<string, string>) =>
    memoryLimitBytes({ cores: () => 1, availableBytes: () => 0, read: (path) => files[path] ?? '' }, 9000)
  assert.equal(limit(V2), 9000)
  assert.equal(limit({ ...V2, '/sys/fs/cgroup/pod/memory.max': '512\n' }), 512)
  const v1 = {
    '/proc/self/cgroup': '4:memory:/ecs/task/agent\n',
    '/proc/self/mountinfo': '5 0 0:4 /ecs/task/agent /cg rw - cgroup cgroup rw,memory',
    '/cg/memory.limit_in_bytes': '9223372036854771712\n',
    '/cg/memory.soft_limit_in_bytes': '100\n',
  }
  assert.equal(limit(v1), 9000)
  assert.equal(limit({ ...v1, '/cg/memory.stat': 'cache 1\nhierarchical_memory_limit 512\n' }), 512)
})
