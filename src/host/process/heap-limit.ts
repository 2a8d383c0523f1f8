/**
 * Corrects V8's heap limit. The launcher and the executable set it to a share of the memory that libuv sees, which may
 * not be what the kernel enforces (capacity.ts). It cannot change once V8 runs, so the process replaces itself.
 */
import { totalmem } from 'node:os'
import { memoryLimitBytes } from './capacity.ts'
import { execWithInheritance } from './inheritance.ts'

/** As in bin/consul. */
const PERCENT = 75
const PERCENTAGE = '--max-old-space-size-percentage='
const SIZE = '--max-old-space-size='
const MB = 2 ** 20

/** Does not return if the limit is wrong. Call it before the process has changed its environment or opened anything. */
export function correctHeapLimit(): void {
  const { execPath, execArgv, argv, env } = process
  const seen = Math.min(totalmem(), process.constrainedMemory() || Number.POSITIVE_INFINITY)
  const enforced = memoryLimitBytes()
  const sizeFlag = (bytes: number) => SIZE + Math.floor((bytes * PERCENT) / 100 / MB)
  const given = execArgv.findLast((flag) => flag.startsWith(PERCENTAGE) || flag.startsWith(SIZE))
  // Any other flag is somebody's choice, or the correction.
  if (given !== PERCENTAGE + PERCENT && given !== sizeFlag(seen)) return
  // The executable's own percentage takes precedence over any size.
  const isExecutable = process.getBuiltinModule('node:sea').isSea()
  const wanted = isExecutable ? PERCENTAGE + Math.min(100, (PERCENT * enforced) / seen) : sizeFlag(enforced)
  // Bytes that are not UTF-8 would be lost.
  if (sizeFlag(enforced) === sizeFlag(seen) || argv.some((text) => text.includes('\ufffd'))) return
  const start = isExecutable
    ? [`--node-options=${wanted}`]
    : [...execArgv.map((flag) => (flag === given ? wanted : flag)), argv[1]!]
  execWithInheritance(execPath, [process.argv0, ...start, ...argv.slice(2)], env)
}
