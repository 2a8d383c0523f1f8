/**
 * Carries the ages of watches (model/watch-age.ts) across an RPC connection, at no further round trip. Each
 * `Status.RaftStats` names the blocking queries and streams that the caller has on that server, and the reply has an
 * age for each that waits for a change there. One that is queued, or whose reply is on its way, gets none, and so grows
 * older.
 */
import { InFlightMap } from '../../../base/data/in-flight.ts'
import type { Instant } from '../../../base/text/units.ts'
import type { Cancel, Host } from '../../../host/host.ts'
import { serverStatus } from '../../../model/cluster/server-status.ts'
import type { ServerStats, WatchProbe } from '../../../model/cluster/status.ts'
import type { QueryOptions } from '../../../model/query.ts'
import type { AgeSource, StreamMark, WatchAge } from '../../../model/watch-age.ts'

/** Of each kind in one probe, which stays within the size limit of its arguments. More take turns. */
const WATCHES_MAX = 8_192
const NO_AGE = -1

/** @param mark undefined if the server is Consul, which cannot tell */
export type MarkListener = (mark: StreamMark | undefined) => void

interface WatchedCall {
  age: WatchAge
  isStale: boolean
}

/** The caller's side, for one server. */
export class WatchProbes {
  /** By sequence number. */
  readonly #calls = new InFlightMap<number, WatchedCall>()
  readonly #streams = new InFlightMap<number, MarkListener>()
  /** The replies are pushed to each watch, so it has no time of its own. */
  readonly #source: AgeSource

  /** @param onOld called when a watch asks for a later time */
  constructor(onOld: () => void) {
    this.#source = { freshAt: () => Number.NEGATIVE_INFINITY, refresh: () => void (this.isEmpty || onOld()) }
  }

  get isEmpty(): boolean {
    return this.#calls.size + this.#streams.size === 0
  }

  addCall(seq: number, { AllowStale }: QueryOptions, age: WatchAge): Cancel {
    this.#calls.set(seq, { age, isStale: AllowStale === true })
    age.follow(this.#source)
    return () => void this.#calls.delete(seq)
  }

  addStream(id: number, listener: MarkListener): Cancel {
    this.#streams.set(id, listener)
    return () => void this.#streams.delete(id)
  }

  async probe(sentAt: Instant, send: (args: WatchProbe) => Promise<ServerStats>): Promise<ServerStats> {
    const [Watches, Streams] = [takeTurn(this.#calls), takeTurn(this.#streams)]
    const stats = await send({ Watches, Streams })
    const ages = stats.WatchAges
    const status = serverStatus(stats, sentAt)
    for (const [i, seq] of Watches.entries()) {
      const call = this.#calls.get(seq)
      if (call === undefined) continue
      const ageMs = ages?.WatchesMs?.[i] ?? NO_AGE
      // An older server can only speak for its state, and for the leader to which it forwards.
      if (ages === undefined) call.age.advance(call.isStale ? status.freshAt : status.quorumAt)
      else if (ageMs >= 0) call.age.advance(sentAt - ageMs)
    }
    for (const [i, id] of Streams.entries()) {
      const listener = this.#streams.get(id)
      const [ageMs = NO_AGE, index = 0] = [ages?.StreamsMs?.[i], ages?.StreamIndexes?.[i]]
      if (ages === undefined) listener?.(undefined)
      else if (ageMs >= 0) listener?.({ index, freshAt: sentAt - ageMs })
    }
    return stats
  }
}

/** @returns the keys for the next probe, which go to the back if others are left out */
function takeTurn<V>(watches: InFlightMap<number, V>): number[] {
  const keys: number[] = []
  for (const key of watches.keys()) if (keys.push(key) === WATCHES_MAX) break
  if (watches.size === keys.length) return keys
  for (const key of keys) {
    const watch = watches.get(key)!
    watches.delete(key)
    watches.set(key, watch)
  }
  return keys
}

export interface ServedWatches {
  /** The blocking query of the probe's connection with this sequence number. */
  ageOf(seq: number): AgeSource | undefined
  markOf(id: number): StreamMark | undefined
}

/** The server's side. */
export function answerProbe(
  host: Pick<Host, 'now'>,
  { Watches, Streams }: WatchProbe,
  served: ServedWatches,
): ServerStats['WatchAges'] & {} {
  const now = host.now()
  const ageMs = (at = Number.NEGATIVE_INFINITY) => (Number.isFinite(at) ? Math.max(0, Math.ceil(now - at)) : NO_AGE)
  const marks = (Streams ?? []).slice(0, WATCHES_MAX).map(served.markOf)
  return {
    WatchesMs: (Watches ?? []).slice(0, WATCHES_MAX).map((seq) => {
      const age = served.ageOf(seq)
      // If the query was forwarded, the next probe gets a later time.
      age?.refresh?.()
      return ageMs(age?.freshAt())
    }),
    StreamsMs: marks.map((mark) => ageMs(mark?.freshAt)),
    StreamIndexes: marks.map((mark) => mark?.index ?? 0),
  }
}
