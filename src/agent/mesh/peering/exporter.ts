/** Runs a stream's exports (core/peering/export.ts) in time slices. The stream pulls resources while it can write. */
import { type ExportOptions, Exports } from '../../../core/peering/export.ts'
import type { ReaderStore } from '../../../core/store/guarded-store.ts'
import type { Cancel, Host } from '../../../host/host.ts'
import type { PeerResource, PeerResourceType } from '../../../model/peering/peer-stream.ts'

export interface ExporterDeps extends ExportOptions {
  host: Pick<Host, 'now' | 'wake' | 'scheduler'>
  store: ReaderStore
}

export interface Exporter {
  /** Nothing is exported of a type until the peer has subscribed to it. */
  subscribe(type: PeerResourceType): void
  /** Returns the next changed resource in its newest version. After undefined, `wake` signals when to call again. */
  next(): PeerResource | undefined
  /** The names in the last list. */
  exported(): readonly string[]
  close(): void
}

/** @param wake never called synchronously, nor during a commit */
export function openExporter({ host, store, ...options }: ExporterDeps, wake: () => void): Exporter {
  const exports = new Exports(store, options, wakeSoon)
  const { scheduler } = host
  let isScheduled = false
  let isClosed = false
  let cancelTimer: Cancel | undefined

  function wakeSoon(): void {
    if (isScheduled) return
    isScheduled = true
    scheduler.defer('peering', () => {
      isScheduled = false
      if (!isClosed) wake()
    })
  }

  function next(): PeerResource | undefined {
    if (isClosed) return undefined
    while (scheduler.hasTime()) {
      const result = exports.step(host.now())
      if (typeof result === 'object') return result
      if (result) continue
      cancelTimer?.()
      const at = exports.wakeAt()
      cancelTimer = at === null ? undefined : host.wake(at, wakeSoon)
      return undefined
    }
    wakeSoon()
    return undefined
  }

  return {
    subscribe(type) {
      exports.subscribe(type)
      wakeSoon()
    },
    next,
    exported: () => exports.services.exported,
    close() {
      isClosed = true
      cancelTimer?.()
      exports.close()
    },
  }
}
