/**
 * Keeps the outdated versions with which Consul may start a stream from being imported. Its exporter starts each service
 * from a snapshot that it caches for 10 s, and then replays the changes since. An importer that followed would remove
 * instances, or bring back their earlier health, until the replay has caught up.
 */
import type { Instant, Millis } from '../../../base/text/units.ts'
import type { Reply } from '../../../core/peering/import.ts'
import { ROW_BYTES } from '../../../core/peering/import-rules.ts'
import { fold } from '../../../core/store/engine/tables.ts'
import type { Cancel, Host } from '../../../host/host.ts'
import type { PeerResource } from '../../../model/peering/peer-stream.ts'
import type { Importer } from './importer.ts'

/** The exporter replays from memory, and waits for no acknowledgement. */
export const REPLAY_MS: Millis = 250
export const HOLD_MS_MAX: Millis = 5_000
export const HELD_BYTES_MAX = 8 << 20

interface Held {
  resource: PeerResource
  bytes: number
  reply: Reply
  /** The replies to the versions that this one has replaced. */
  skipped: Reply[]
}

/** Holds services until no further one has appeared for `REPLAY_MS`, and then passes on the newest version of each. */
export function skippingReplay(importer: Importer, host: Pick<Host, 'now' | 'wake'>): Importer {
  /** By lower-case name. */
  const held = new Map<string, Held>()
  let receivedBytes = 0
  let hasEnded = false
  let startedAt: Instant | undefined
  let cancel: Cancel | undefined

  function prolong(): void {
    const now = host.now()
    startedAt ??= now
    cancel?.()
    cancel = host.wake(Math.min(now + REPLAY_MS, startedAt + HOLD_MS_MAX), end)
  }

  function end(): void {
    hasEnded = true
    cancel?.()
    for (const { resource, bytes, reply, skipped } of held.values()) {
      importer.accept(resource, bytes, (error) => {
        for (const each of skipped) each()
        reply(error)
      })
    }
    held.clear()
  }

  return {
    ...importer,
    accept(resource, bytes, reply) {
      // A list removes the services that it lacks, so none of them may follow it.
      if (resource.type === 'service-list' && held.size > 0) end()
      if (hasEnded || resource.type !== 'service') return importer.accept(resource, bytes, reply)
      const key = fold(resource.Name)
      const earlier = held.get(key)
      if (earlier === undefined) prolong()
      else earlier.skipped.push(earlier.reply)
      held.set(key, { resource, bytes, reply, skipped: earlier?.skipped ?? [] })
      receivedBytes += bytes + ROW_BYTES
      if (receivedBytes >= HELD_BYTES_MAX) end()
    },
    close() {
      held.clear()
      end()
      importer.close()
    },
  }
}
