/** Remembers which servers the last call could not reach, which gossip in the WAN takes most of a minute to notice. */
import { setNewest } from '../../../base/data/recent.ts'
import type { Instant, Millis } from '../../../base/text/units.ts'
import type { ServerInfo } from '../../../core/gossip/servers.ts'
import type { Host } from '../../../host/host.ts'
import type { Pool } from '../../network/rpc/pool.ts'

/** It outlasts a call's timeouts at the other servers. No call may come to notice a server's return. */
const REMEMBERED_MS: Millis = 30_000
const SERVERS_MAX = 256

export class UnreachableServers {
  readonly #host: Pick<Host, 'now'>
  readonly #pool: Pick<Pool, 'link'>
  /** By address. */
  readonly #lostAt = new Map<string, Instant>()

  constructor(host: Pick<Host, 'now'>, pool: Pick<Pool, 'link'>) {
    this.#host = host
    this.#pool = pool
  }

  readonly has = ({ address }: ServerInfo): boolean => {
    const link = this.#pool.link(address)
    if (link?.isOpen || link?.isSuspect) return link.isSuspect
    return this.#host.now() - (this.#lostAt.get(address) ?? Number.NEGATIVE_INFINITY) < REMEMBERED_MS
  }

  readonly onLost = ({ address }: ServerInfo): void => {
    setNewest(this.#lostAt, address, this.#host.now(), SERVERS_MAX)
  }
}
