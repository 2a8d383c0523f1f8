/**
 * Keeps a client agent's heap close to its live size. The launcher lets a heap double before V8 collects it, which
 * suits a server; but a client agent runs on every node, and its small heap is cheap to collect.
 */
import type { Millis } from '../../base/text/units.ts'
import type { Cancel, Host } from '../../host/host.ts'
import { everyAligned } from '../../host/sleep.ts'

export const POLL_MS: Millis = 1_000
/** Above the size of the young generation, whose garbage is part of a measurement. */
export const GROWTH_BYTES_MIN = 16 << 20
const GROWTH_FRACTION = 1 / 4

export function limitHeapGrowth(host: Pick<Host, 'now' | 'wake' | 'memory'>): Cancel {
  const { memory } = host
  if (memory === undefined) return () => {}
  let liveBytes = memory.usage().heapBytes
  const poll = () => {
    if (memory.usage().heapBytes - liveBytes > Math.max(GROWTH_BYTES_MIN, liveBytes * GROWTH_FRACTION)) memory.collect()
  }
  const cancelPoll = everyAligned(host, POLL_MS, poll)
  const unsubscribe = memory.onCollected(() => {
    liveBytes = memory.usage().heapBytes
  })
  return () => {
    cancelPoll()
    unsubscribe()
  }
}
