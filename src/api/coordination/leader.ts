/** Who leads an election, for its candidates and for those who only need to find the leader. */
import type { KV, KVPair } from '../kv/kv.ts'
import { keepLive, type Live, type LiveOptions } from '../watching/live.ts'

export interface Leader {
  /** The option `value` of the leader's `elect`, as text. */
  readonly value: string
  /** The session that holds the key. Each term has its own. */
  readonly session: string
}

/** A key keeps its value when it is released, so only a session shows that someone leads. */
export function leaderOf(pair: KVPair | null): Leader | null {
  return pair?.Session ? { value: new TextDecoder().decode(pair.Value), session: pair.Session } : null
}

export function watchLeader(kv: Pick<KV, 'get'>, key: string, options: LiveOptions): Promise<Live<Leader | null>> {
  return keepLive<Leader | null>(
    async (read, previous = null) => {
      const { value: pair, meta } = await kv.get(key, read)
      const leader = leaderOf(pair)
      const isSame = leader?.session === previous?.session && leader?.value === previous?.value
      return { value: isSame ? previous : leader, meta, entries: 1 }
    },
    options,
    { helper: 'watchLeader', subject: key },
  )
}
