/**
 * The standard Prometheus process metrics in text format, which dashboards use to compare processes. Names and units:
 * prometheus.io/docs/instrumenting/writing_clientlibs ("Process metrics"). Values that the system does not provide are
 * omitted.
 */
import { readdirSync, readFileSync } from 'node:fs'
import { getHeapStatistics } from 'node:v8'
import { attempt } from '../../base/attempt.ts'
import { residentBytes } from './process-stats.ts'

interface ProcessMetric {
  name: string
  type: 'counter' | 'gauge'
  help: string
  value: number | undefined
}

export function processText(): string {
  return processMetrics()
    .flatMap(({ name, type, help, value }) =>
      value === undefined ? [] : [`# HELP ${name} ${help}\n# TYPE ${name} ${type}\n${name} ${value}\n`],
    )
    .join('')
}

function processMetrics(): ProcessMetric[] {
  const { userCPUTime, systemCPUTime } = process.resourceUsage()
  const heap = getHeapStatistics()
  const resident = residentBytes()
  const limits = readLimits()
  const gauge = (name: string, help: string, value: number | undefined) => ({
    name,
    type: 'gauge' as const,
    help,
    value,
  })
  return [
    gauge('go_memstats_alloc_bytes', 'Bytes of allocated heap objects.', heap.used_heap_size),
    gauge('go_memstats_heap_alloc_bytes', 'Bytes of allocated heap objects.', heap.used_heap_size),
    gauge('go_memstats_heap_sys_bytes', 'Heap bytes obtained from the operating system.', heap.total_heap_size),
    gauge('go_memstats_sys_bytes', 'Resident memory in bytes.', resident),
    {
      name: 'process_cpu_seconds_total',
      type: 'counter',
      help: 'User and system CPU time in seconds.',
      value: (userCPUTime + systemCPUTime) / 1e6,
    },
    gauge('process_max_fds', 'Limit on open file descriptors.', limitOf('Max open files', limits)),
    gauge('process_open_fds', 'Open file descriptors.', openFiles()),
    gauge('process_resident_memory_bytes', 'Resident memory in bytes.', resident),
    gauge(
      'process_start_time_seconds',
      'Process start time in seconds since the Unix epoch.',
      performance.timeOrigin / 1000,
    ),
    gauge('process_virtual_memory_bytes', 'Virtual memory in bytes.', addressSpace()),
    gauge(
      'process_virtual_memory_max_bytes',
      'Limit on virtual memory in bytes.',
      limitOf('Max address space', limits),
    ),
  ]
}

/** These values come from /proc, which exists only on Linux. */
function read<T>(of: () => T): T | undefined {
  return attempt(of)
}

export const openFiles = () => read(() => readdirSync('/proc/self/fd').length)

const readLimits = () => read(() => readFileSync('/proc/self/limits', 'utf8')) ?? ''

export function limitOf(name: string, limits = readLimits()): number | undefined {
  const soft = limits
    .split('\n')
    .find((line) => line.startsWith(name))
    ?.slice(name.length)
    .trim()
    .split(/\s+/)[0]
  // The kernel's RLIM_INFINITY.
  return soft === 'unlimited' ? 2 ** 64 : soft === undefined ? undefined : Number(soft)
}

function addressSpace(): number | undefined {
  const kb = /^VmSize:\s*(\d+) kB$/m.exec(read(() => readFileSync('/proc/self/status', 'utf8')) ?? '')?.[1]
  return kb === undefined ? undefined : Number(kb) * 1024
}
