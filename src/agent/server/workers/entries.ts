/**
 * Packs applied log entries into one buffer for the workers, and applies them there. Cloning each entry's view would
 * copy its whole backing buffer.
 */

import type { Slices } from '../../../base/slices.ts'
import type { Entry } from '../../../core/raft/messages.ts'
import type { Scheduler } from '../../../host/scheduler.ts'
import { startEntry } from '../../raft/apply.ts'
import type { ReplicatedState } from './state-copy.ts'

/** Index and term (f64), then the lengths of data and extensions (i32; -1 for none). Only commands carry data. */
const HEADER_BYTES = 24
const NO_DATA = new Uint8Array(0)

export function packEntries(entries: readonly Entry[]): Uint8Array {
  let size = 0
  for (const { type, data, extensions } of entries) {
    size += HEADER_BYTES + (type === 'command' ? data.length + (extensions?.length ?? 0) : 0)
  }
  const packed = Buffer.allocUnsafeSlow(size)
  let at = 0
  for (const { index, term, type, data, extensions } of entries) {
    const isCommand = type === 'command'
    at = packed.writeDoubleLE(term, packed.writeDoubleLE(index, at))
    at = packed.writeInt32LE(isCommand ? data.length : -1, at)
    at = packed.writeInt32LE(isCommand && extensions !== null ? extensions.length : -1, at)
    if (!isCommand) continue
    packed.set(data, at)
    at += data.length
    if (extensions === null) continue
    packed.set(extensions, at)
    at += extensions.length
  }
  return packed
}

/** An entry that is not a command comes back as a no-op, since it only advances the applied index. */
export function* unpackEntries(bytes: Uint8Array): Generator<Entry> {
  const packed = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
  for (let at = 0; at < packed.length;) {
    const index = packed.readDoubleLE(at)
    const term = packed.readDoubleLE(at + 8)
    const dataBytes = packed.readInt32LE(at + 16)
    const extensionBytes = packed.readInt32LE(at + 20)
    const dataEnd = at + HEADER_BYTES + Math.max(0, dataBytes)
    const data = dataBytes < 0 ? NO_DATA : packed.subarray(at + HEADER_BYTES, dataEnd)
    at = dataEnd + Math.max(0, extensionBytes)
    const extensions = extensionBytes < 0 ? null : packed.subarray(dataEnd, at)
    yield { index, term, type: dataBytes < 0 ? 'noop' : 'command', data, extensions }
  }
}

/**
 * Applies the entries at once, but a large one and those after it in time slices, as the main thread does.
 * @returns a promise if that takes more than this tick. The state lags meanwhile, so the worker must relay its reads
 */
export function applyPacked(
  state: ReplicatedState,
  scheduler: Scheduler,
  packed: Uint8Array,
): Promise<void> | undefined {
  const entries = unpackEntries(packed)
  const large = applyUpToLarge(state, entries)
  return large && scheduler.run(applyRest(state, large, entries), undefined, 'workers')
}

/** Watchers are woken once. @returns the slices of the first entry that has any */
function applyUpToLarge({ store, chunks }: ReplicatedState, entries: Iterator<Entry>): Slices<unknown> | undefined {
  return store.batch(() => {
    for (let next = entries.next(); next.done !== true; next = entries.next()) {
      const outcome = startEntry(store, chunks, next.value)
      if (outcome !== undefined && !('kind' in outcome)) return outcome
    }
    return undefined
  })
}

function* applyRest(state: ReplicatedState, first: Slices<unknown>, entries: Iterator<Entry>): Slices<void> {
  for (let large: typeof first | undefined = first; large !== undefined; large = applyUpToLarge(state, entries))
    yield* large
}
