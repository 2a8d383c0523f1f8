/** What a leader knows of a peering beyond its stored row: `ACTIVE` or `FAILING`, and the `StreamStatus`. */

import { dropOldest } from '../../base/data/recent.ts'
import type { WallMs } from '../../base/text/units.ts'
import type { PeerMessage } from '../../model/peering/peer-stream.ts'
import { ACTIVE, FAILING, type ProtoTime, type StreamView } from '../../model/peering/peering.ts'

/** Rejected resources that are remembered until a later version is accepted. */
const REJECTIONS_MAX = 16
const SIDECAR_SUFFIX = /-sidecar-proxy$/

type Direction = 'export' | 'import'

export class LinkStatus {
  #isConnected = false
  #failure: { since: WallMs; message: string } | undefined
  #services: Record<Direction, readonly string[]> = { import: [], export: [] }
  readonly #rejections = new Map<string, { direction: Direction; id: string; wasListed: boolean; error: string }>()
  #heartbeatAt: WallMs | undefined
  #receivedAt: WallMs | undefined
  #sentAt: WallMs | undefined

  connect(): void {
    this.#isConnected = true
    this.#failure = undefined
    this.#rejections.clear()
  }

  /** Later failures change the reason, not the time. @returns whether the view has changed */
  fail(now: WallMs, message: string): boolean {
    const changed = this.#failure?.message !== message
    this.#isConnected = false
    this.#failure = { since: this.#failure?.since ?? now, message }
    return changed
  }

  onReceived(now: WallMs, type: PeerMessage['type']): void {
    if (type === 'heartbeat') this.#heartbeatAt = now
    if (type === 'heartbeat' || type === 'response') this.#receivedAt = now
  }

  onExported(now: WallMs): void {
    this.#sentAt = now
  }

  /** @returns whether the view may have changed */
  onOutcome(direction: Direction, id: string, error: string | undefined): boolean {
    if (error === undefined && this.#rejections.size === 0) return false
    const key = `${direction} ${id}`
    const had = this.#rejections.delete(key)
    if (error === undefined) return had
    this.#rejections.set(key, { direction, id, error, wasListed: this.#isListed(direction, id) })
    dropOldest(this.#rejections, REJECTIONS_MAX)
    return true
  }

  setServices(imported: readonly string[], exported: readonly string[]): void {
    this.#services = { import: imported, export: exported }
    // No later version of a withdrawn service will come.
    for (const [key, rejection] of this.#rejections) {
      if (this.#isListed(rejection.direction, rejection.id)) rejection.wasListed = true
      else if (rejection.wasListed) this.#rejections.delete(key)
    }
  }

  view(): StreamView {
    const rejection = [...this.#rejections.values()].at(-1)
    const LastError =
      this.#failure?.message ?? (rejection && `failed to ${rejection.direction} "${rejection.id}": ${rejection.error}`)
    return {
      State: this.#isConnected ? ACTIVE : this.#failure && FAILING,
      StreamStatus: {
        ImportedServices: this.#services.import.length === 0 ? null : [...this.#services.import],
        ExportedServices: this.#services.export.length === 0 ? null : [...this.#services.export],
        LastHeartbeat: protoTime(this.#heartbeatAt),
        LastReceive: protoTime(this.#receivedAt),
        LastSend: protoTime(this.#sentAt),
        FailingSince: protoTime(this.#failure?.since) ?? undefined,
        LastError,
      },
    }
  }

  #isListed(direction: Direction, id: string): boolean {
    const names = this.#services[direction]
    return names.includes(id) || names.includes(id.replace(SIDECAR_SUFFIX, ''))
  }
}

function protoTime(at: WallMs | undefined): ProtoTime | null {
  return at === undefined ? null : { Seconds: Math.floor(at / 1000), Nanos: Math.floor(at % 1000) * 1_000_000 }
}
