/**
 * Drops the connections to stray servers of other datacenters (core/gossip/stray-servers.ts). A blocking query that went
 * to one while the others were unreachable would otherwise wait there for minutes.
 */
import type { Millis } from '../../../base/text/units.ts'
import type { ServerInfo } from '../../../core/gossip/servers.ts'
import { withoutStrays } from '../../../core/gossip/stray-servers.ts'
import type { Cancel, Host } from '../../../host/host.ts'

/** How often strays are looked for while servers disagree on their data. Gossip first spreads a restore's new data ID. */
const REVIEW_MS: Millis = 5_000

export interface StrayReviewDeps {
  host: Pick<Host, 'now' | 'wake'>
  /** The router's own datacenter. */
  datacenter: string
  servers: { datacenters(): readonly string[]; of(datacenter: string): readonly ServerInfo[] }
  isUnreachable(server: ServerInfo): boolean
  pool: { drop(address: string): void }
}

export function strayReview({ host, datacenter, servers, isUnreachable, pool }: StrayReviewDeps) {
  let cancel: Cancel | undefined

  function review(): void {
    cancel = undefined
    for (const each of servers.datacenters()) {
      const live = each === datacenter ? [] : servers.of(each).filter(({ failed }) => !failed)
      const kept = withoutStrays(live, isUnreachable)
      if (kept === live) continue
      for (const server of live) if (!kept.includes(server)) pool.drop(server.address)
      soon()
    }
  }

  function soon(): void {
    cancel ??= host.wake(host.now() + REVIEW_MS, review)
  }

  return { soon, stop: () => cancel?.() }
}
