/** Preloaded into agents by run.ts. Responds to each message with the main thread's counts since the previous one. */
import { promiseHooks, setFlagsFromString } from 'node:v8'
import { isMainThread } from 'node:worker_threads'
import { type Counts, countAllocation, countCalls, sumOf, UNOPTIMIZED } from '../../test/sim/counts/meter.ts'

// Threads and child processes may inherit the hook.
if (isMainThread && process.argv.includes('agent')) {
  setFlagsFromString(UNOPTIMIZED.join(' '))
  const takeCalls = countCalls((url) => (url === import.meta.url ? undefined : url.replace(/^.*\/(src|dist)\//, '')))
  let promises = 0
  let stopAllocation = countAllocation()
  promiseHooks.onInit(() => void promises++)
  process.on('message', () => {
    const heapBytes = stopAllocation()
    const functions = takeCalls()
    process.send!({ calls: sumOf(functions), promises, heapBytes, functions } satisfies Counts)
    // Drops the calls that the response took.
    takeCalls()
    promises = 0
    stopAllocation = countAllocation()
  })
}
