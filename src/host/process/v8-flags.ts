/**
 * The flags of V8 for processes that keep running. They are not on the command line, because V8 accepts a code cache
 * only under the flags with which it was made: with them, every start would compile Node's own modules again. V8 reads
 * them at each use, so they can be set later. The sizes of the heap are exempt from that check, and are in bin/consul.
 */

/** A process has started once it has loaded no code for this long. */
const QUIET_MS = 1_000

/**
 * The heap may double between full collections. V8's own factor, from 1.1 to 4, ignores how fast buffers are allocated.
 */
const FLAGS = ['--heap-growing-percent=100']

/**
 * Otherwise V8 counts new buffers against the limit of the heap, and large writes cause a full collection every few
 * megabytes. Other versions may not know these flags.
 */
const FLAGS_OF_NODE_26 = ['--external-memory-accounted-in-global-limit', '--external-memory-max-growing-factor=1.5']

/**
 * V8 waits for hundreds of calls before it optimizes a function, and starts to count again whenever the function meets a
 * new type. At a few requests a second, that takes many minutes. These flags lower the first two tiers, which compile
 * cheaply. They too are only for Node.js 26.
 */
const EARLY_COMPILATION = [
  '--invocation-count-for-feedback-allocation=2',
  '--no-baseline-batch-compilation',
  '--invocation-count-for-maglev=50',
  '--minimum-invocations-after-ic-update=30',
]

/**
 * @param before called while code caches are still valid
 * @returns a function to call whenever code is loaded, so that a slow start on a busy machine keeps its caches
 */
export function tuneV8AfterStart(before?: () => void): () => void {
  let timer: NodeJS.Timeout | undefined = setTimeout(() => {
    timer = undefined
    before?.()
    const flags = process.version.startsWith('v26.') ? [...FLAGS, ...FLAGS_OF_NODE_26, ...EARLY_COMPILATION] : FLAGS
    process.getBuiltinModule('node:v8').setFlagsFromString(flags.join(' '))
  }, QUIET_MS).unref()
  return () => void timer?.refresh()
}
