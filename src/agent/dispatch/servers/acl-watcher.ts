/**
 * The caller of `ACL.WatchChanges` (acl/change-feed.ts): one blocking call per agent, whatever the number of tokens and
 * requests. It logs nothing above debug level, since without a server that has the method the cache TTLs apply, as in
 * Consul.
 */

import type { Log } from '../../../base/logging/log.ts'
import { messageOf } from '../../../base/message-of.ts'
import type { Instant, Millis } from '../../../base/text/units.ts'
import type { ServerInfo } from '../../../core/gossip/servers.ts'
import { POLICIES } from '../../../core/live/policies.ts'
import type { Cancel, Host } from '../../../host/host.ts'
import type { AclChanges } from '../../../model/acl/methods.ts'
import { ConsulError } from '../../../model/errors.ts'
import { WATCH_WAIT_MS } from '../../acl/change-protocol.ts'
import type { Pools } from '../../network/gossip/pools.ts'
import type { Pool } from '../../network/rpc/pool.ts'
import { watchQuery } from '../live/watch.ts'
import type { Router } from './router.ts'

const TIMEOUT_MS: Millis = WATCH_WAIT_MS + 15_000
/** A server whose call failed is skipped for this long, or until the next gossip event for that server. */
const RETRY_MS: Millis = 1_000
/** How long to skip a server that lacks the method or has ACLs disabled. */
const UNSUPPORTED_MS: Millis = 300_000

export interface ChangeWatcherDeps {
  /** The datacenter whose servers are watched. */
  datacenter: string
  host: Pick<Host, 'now' | 'wake'>
  pool: Pick<Pool, 'call'>
  pools: Pick<Pools, 'onMember'>
  area: 'lan' | 'wan'
  router: Pick<Router, 'of' | 'contact'>
  log: Log
}

/** Also called with `Reset` whenever changes may have been missed, as after a change of server. */
export type AclChangeListener = (changes: AclChanges) => void

export function watchAclChanges(deps: ChangeWatcherDeps, onChanges: AclChangeListener): Cancel {
  const { datacenter: Datacenter, host, pool, pools, area, router, log } = deps
  const skippedUntil = new Map<string, Instant>()
  /** The server of the current call, and the feed's index there. */
  let server: ServerInfo | undefined
  let position: { address: string; index: number } | undefined

  /**
   * Servers are tried in the router's order, so the watch goes to the same server that resolves this agent's tokens.
   */
  const chooseServer = (): ServerInfo | undefined =>
    router
      .of(Datacenter)
      .find(({ name, failed, proconsul }) => proconsul && !failed && (skippedUntil.get(name) ?? 0) <= host.now())

  const watch = watchQuery(host, POLICIES.aclChanges, {
    notBefore() {
      server = router.contact.actionFor('new-watch') === 'refuse' ? undefined : chooseServer()
      return server === undefined ? host.now() + RETRY_MS : undefined
    },
    read(_, signal) {
      const { address } = server!
      const args = { Datacenter, After: position?.address === address ? position.index : 0 }
      return pool.call(address, 'ACL.WatchChanges', args, { signal, timeoutMs: TIMEOUT_MS })
    },
    onReply(changes) {
      position = { address: server!.address, index: changes.Index }
      if (changes.Reset || changes.Changed?.length) onChanges(changes)
    },
    onError(error) {
      const { name } = server!
      // The server may have restarted, which resets its index.
      position = undefined
      skippedUntil.set(name, host.now() + (isUnsupported(error) ? UNSUPPORTED_MS : RETRY_MS))
      log.debug('cannot watch ACL changes on this server', { server: name, error: messageOf(error) })
    },
  })
  pools.onMember(area, (_event, { name, tags }) => {
    if (tags.role !== 'consul') return
    skippedUntil.delete(name)
    watch.readNow()
  })
  return () => watch.stop()
}

function isUnsupported(error: unknown): boolean {
  return error instanceof ConsulError && (error.code === 'acl-disabled' || error.kind === 'unknown-method')
}
