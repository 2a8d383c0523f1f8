/**
 * The flags of V8 for processes that keep running. They are not on the command line, because V8 accepts a code cache
 * only under the flags with which it was made: with them, every start would compile Node's own modules again. V8 reads
 * them at each use, so they can be set later. The sizes of the heap are exempt from that check, and are in bin/consul.
 */

import type * as V8 from 'node:v8'

/** Loaded when the flags are first set. */
let v8: typeof V8

/** A process has started once it has loaded no code for this long. */
const QUIET_MS = 1_000

/** A flag as it is set, and with V8's default. */
type Flag = readonly [tuned: string, original: string]

const numeric = (name: string, tuned: number, original: number): Flag => [`--${name}=${tuned}`, `--${name}=${original}`]

/**
 * The heap may double between full collections. V8's own factor, from 1.1 to 4, ignores how fast buffers are allocated.
 */
const FLAGS = [numeric('heap-growing-percent', 100, 0)]

/**
 * Otherwise V8 counts new buffers against the limit of the heap, and large writes cause a full collection every few
 * megabytes. Other versions may not know these flags.
 */
const FLAGS_OF_NODE_26: Flag[] = [
  ['--external-memory-accounted-in-global-limit', '--no-external-memory-accounted-in-global-limit'],
  numeric('external-memory-max-growing-factor', 1.5, 1.3),
]

/**
 * V8 waits for hundreds of calls before it optimizes a function, and starts to count again whenever the function meets a
 * new type. At a few requests a second, that takes many minutes. These flags lower the first two tiers, which compile
 * cheaply. They too are only for Node.js 26.
 */
const EARLY_COMPILATION: Flag[] = [
  numeric('invocation-count-for-feedback-allocation', 2, 8),
  ['--no-baseline-batch-compilation', '--baseline-batch-compilation'],
  numeric('invocation-count-for-maglev', 50, 400),
  numeric('minimum-invocations-after-ic-update', 30, 500),
]

function setFlags(which: 'tuned' | 'original'): void {
  const flags = process.version.startsWith('v26.') ? [...FLAGS, ...FLAGS_OF_NODE_26, ...EARLY_COMPILATION] : FLAGS
  const words = flags.map(([tuned, original]) => (which === 'tuned' ? tuned : original))
  v8.setFlagsFromString(words.join(' '))
}

/** Runs a function that loads code. */
export type Loading = <T>(load: () => T) => T

/**
 * @param before called once, before the flags are first set
 * @returns a function that postpones the flags, so that a slow start on a busy machine does not run with them. Once
 *   they are set, it takes them back while the code loads, whose cache V8 would otherwise reject.
 */
export function tuneV8AfterStart(before?: () => void): Loading {
  let isTuned = false
  function tune(): void {
    v8 ??= process.getBuiltinModule('node:v8')
    setFlags('tuned')
    isTuned = true
  }
  let timer: NodeJS.Timeout | undefined = setTimeout(() => {
    timer = undefined
    before?.()
    tune()
  }, QUIET_MS).unref()
  return (load) => {
    const wasTuned = isTuned
    isTuned = false
    if (wasTuned) setFlags('original')
    try {
      return load()
    } finally {
      timer?.refresh()
      if (wasTuned) tune()
    }
  }
}
