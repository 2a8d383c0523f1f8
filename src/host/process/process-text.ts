/**
 * What an agent's process costs, under the names that all programs watched by Prometheus share, in its text form: dashboards
 * that compare processes find it. Names and units: prometheus.io/docs/instrumenting/writing_clientlibs ("Process metrics").
 * What the system does not tell is left out.
 */
import { readdirSync, readFileSync } from 'node:fs'
import { getHeapStatistics } from 'node:v8'
import { residentBytes } from './process-stats.ts'

interface Figure {
  name: string
  type: 'counter' | 'gauge'
  help: string
  value: number | undefined
}

export function processText(): string {
  return figures()
    .flatMap(({ name, type, help, value }) =>
      value === undefined ? [] : [`# HELP ${name} ${help}\n# TYPE ${name} ${type}\n${name} ${value}\n`],
    )
    .join('')
}

function figures(): Figure[] {
  const { userCPUTime, systemCPUTime } = process.resourceUsage()
  const heap = getHeapStatistics()
  const gauge = (name: string, help: string, value: number | undefined) => ({
    name,
    type: 'gauge' as const,
    help,
    value,
  })
  return [
    gauge('go_memstats_alloc_bytes', 'Bytes of objects on the heap.', heap.used_heap_size),
    gauge('go_memstats_heap_alloc_bytes', 'Bytes of objects on the heap.', heap.used_heap_size),
    gauge('go_memstats_heap_sys_bytes', 'Bytes that the heap has from the system.', heap.total_heap_size),
    gauge('go_memstats_sys_bytes', 'Bytes of memory in use.', residentBytes()),
    {
      name: 'process_cpu_seconds_total',
      type: 'counter',
      help: 'Seconds of processor time, of the program and of the system for it.',
      value: (userCPUTime + systemCPUTime) / 1e6,
    },
    gauge('process_max_fds', 'Files and sockets that may be open.', limitOf('Max open files')),
    gauge('process_open_fds', 'Files and sockets that are open.', openFiles()),
    gauge('process_resident_memory_bytes', 'Bytes of memory in use.', residentBytes()),
    gauge(
      'process_start_time_seconds',
      'When the process began, in seconds since 1970.',
      performance.timeOrigin / 1000,
    ),
    gauge('process_virtual_memory_bytes', 'Bytes of address space in use.', addressSpace()),
    gauge(
      'process_virtual_memory_max_bytes',
      'Bytes of address space that may be in use.',
      limitOf('Max address space'),
    ),
  ]
}

/** Linux tells these as files; elsewhere there are none. */
function read<T>(of: () => T): T | undefined {
  try {
    return of()
  } catch {
    return undefined
  }
}

const openFiles = () => read(() => readdirSync('/proc/self/fd').length)

function limitOf(name: string): number | undefined {
  const limits = read(() => readFileSync('/proc/self/limits', 'utf8')) ?? ''
  const soft = limits
    .split('\n')
    .find((line) => line.startsWith(name))
    ?.slice(name.length)
    .trim()
    .split(/\s+/)[0]
  // As the kernel has it.
  return soft === 'unlimited' ? 2 ** 64 : soft === undefined ? undefined : Number(soft)
}

function addressSpace(): number | undefined {
  const kb = /^VmSize:\s*(\d+) kB$/m.exec(read(() => readFileSync('/proc/self/status', 'utf8')) ?? '')?.[1]
  return kb === undefined ? undefined : Number(kb) * 1024
}
