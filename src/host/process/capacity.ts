/**
 * The cores and memory that this process can use. libuv knows the CPU affinity and the machine's free memory, but not
 * every limit of a parent cgroup, such as a systemd slice or a Kubernetes pod, and it counts the page cache as used. So
 * the cgroup files are read here. Sources: cgroups(7), proc_pid_mountinfo(5).
 */
import { readFileSync } from 'node:fs'
import { availableParallelism, freemem, totalmem } from 'node:os'
import { posix } from 'node:path'
import { attempt } from '../../base/attempt.ts'
import { minOf } from '../../base/data/lists.ts'

/** The operating system's view. Tests replace it. */
export interface SystemInfo {
  cores(): number
  /** Memory that can be allocated without swapping. */
  availableBytes(): number
  /** @returns "" if the file cannot be read */
  read(path: string): string
}

const SYSTEM: SystemInfo = {
  cores: availableParallelism,
  availableBytes: freemem,
  read(path) {
    return attempt(() => readFileSync(path, 'utf8')) ?? ''
  },
}

/**
 * The number of threads that can run at once without being throttled: at least 1. A fractional quota is rounded down.
 */
export function usableCores(system = SYSTEM): number {
  const quotas = cgroupsOf('cpu', system).map(({ isV2, read }) => {
    const [quota, period] = isV2 ? read('cpu.max').split(' ') : [read('cpu.cfs_quota_us'), read('cpu.cfs_period_us')]
    return Number(quota) / Number(period)
  })
  // No quota is "max" in v2, and -1 in v1.
  return Math.max(
    1,
    Math.floor(
      minOf(
        quotas.filter((cores) => cores > 0),
        system.cores(),
      ),
    ),
  )
}

/**
 * The machine's memory, or the lowest limit of an enclosing cgroup. `process.constrainedMemory` misses the limits of
 * parents, and takes v1's soft limit, a mere reservation, for one.
 */
export function memoryLimitBytes(system = SYSTEM, machineBytes = totalmem()): number {
  const limits = cgroupsOf('memory', system).flatMap((cgroup) => [
    limitOf(cgroup),
    // v1 also reports the limit of the ancestors that a container cannot see.
    Number(/^hierarchical_memory_limit (\d+)$/m.exec(cgroup.read('memory.stat'))?.[1] ?? machineBytes),
  ])
  return minOf(limits, machineBytes)
}

/** Infinite if there is none. Above `memory.high`, the kernel throttles the process to a standstill. */
function limitOf({ isV2, read }: Cgroup): number {
  const limits = (isV2 ? ['memory.max', 'memory.high'] : ['memory.limit_in_bytes']).map((name) => Number(read(name)))
  return minOf(limits.filter((bytes) => bytes > 0))
}

/**
 * The memory that can still be allocated within the machine and every enclosing cgroup. Inactive page cache counts as
 * free, since the kernel reclaims it first.
 */
export function spareMemoryBytes(system = SYSTEM): number {
  const spare = cgroupsOf('memory', system).map(({ isV2, read }) => {
    const limit = limitOf({ isV2, read })
    if (limit >= Number.MAX_SAFE_INTEGER) return limit
    const used = Number(read(isV2 ? 'memory.current' : 'memory.usage_in_bytes'))
    const cache = (isV2 ? /^inactive_file (\d+)$/m : /^total_inactive_file (\d+)$/m).exec(read('memory.stat'))
    return limit - used + Number(cache?.[1] ?? 0)
  })
  return Math.max(0, minOf(spare, system.availableBytes()))
}

interface Cgroup {
  isV2: boolean
  read(name: string): string
}

/** This process's cgroup for a controller and its visible ancestors. None on systems without cgroups. */
function cgroupsOf(controller: string, system: SystemInfo): Cgroup[] {
  const memberships = [...system.read('/proc/self/cgroup').matchAll(/^\d+:([^:\n]*):(.*)$/gm)]
  // In a hybrid hierarchy, a controller that is bound to v1 is absent from v2.
  const v1 = memberships.find(([, controllers]) => controllers!.split(',').includes(controller))
  const path = (v1 ?? memberships.find(([, controllers]) => controllers === ''))?.[2]
  if (path === undefined) return []
  const isV2 = v1 === undefined
  const mounts = system.read('/proc/self/mountinfo').matchAll(/^\S+ \S+ \S+ (\S+) (\S+) .* - (cgroup2?) \S+ (\S+)$/gm)
  for (const [, root, mountPoint, type, options] of mounts) {
    if (isV2 ? type !== 'cgroup2' : type !== 'cgroup' || !options!.split(',').includes(controller)) continue
    // A container mounts only its own subtree.
    const steps = posix.relative(unescapePath(root!), path).split('/').filter(Boolean)
    if (steps[0] === '..') continue
    return Array.from({ length: steps.length + 1 }, (_, depth) => ({
      isV2,
      read: (name) => system.read(posix.join(unescapePath(mountPoint!), ...steps.slice(0, depth), name)).trim(),
    }))
  }
  return []
}

/** mountinfo escapes white space and backslashes in octal. */
function unescapePath(path: string): string {
  return path.replaceAll(/\\([0-7]{3})/g, (_, octal: string) => String.fromCharCode(Number.parseInt(octal, 8)))
}

/** USER_HZ, the unit of /proc/stat, is 100 on all supported platforms. */
const TICK_MS = 10

/** The time that all cores of the machine together have been idle since it started; undefined if it is unknown. */
export function idleCpuMs(system = SYSTEM): number | undefined {
  const [, idle, iowait] = /^cpu +\d+ \d+ \d+ (\d+) (\d+)/.exec(system.read('/proc/stat')) ?? []
  return idle === undefined ? undefined : (Number(idle) + Number(iowait)) * TICK_MS
}
