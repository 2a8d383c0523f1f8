/**
 * The caller of `ACL.WatchChanges` (acl/change-feed.ts): one blocking call per agent, whatever the number of tokens and requests.
 * It logs nothing above debug level, since without a server that has the method the cache TTLs apply, as in Consul.
 */
import type { Log } from '../../base/log.ts'
import { messageOf } from '../../base/message-of.ts'
import type { Instant, Millis } from '../../base/units.ts'
import type { ServerInfo } from '../../core/gossip/servers.ts'
import type { Cancel, Host } from '../../host/host.ts'
import type { AclChanges } from '../../model/acl/methods.ts'
import { ConsulError } from '../../model/errors.ts'
import { WATCH_WAIT_MS } from '../acl/change-feed.ts'
import type { Pools } from '../gossip/pools.ts'
import type { Pool } from '../rpc/pool.ts'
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
  router: Pick<Router, 'of'>
  log: Log
}

/** @param onChanges also called with `Reset` whenever changes may have been missed, as after a change of server */
export function watchAclChanges(deps: ChangeWatcherDeps, onChanges: (changes: AclChanges) => void): Cancel {
  const { datacenter: Datacenter, host, pool, pools, area, router, log } = deps
  const stopped = new AbortController()
  const skippedUntil = new Map<string, Instant>()
  let resume = (): void => {}

  /**
   * Servers are tried in the router's order, so the watch goes to the same server that resolves this agent's tokens.
   */
  const chooseServer = (): ServerInfo | undefined =>
    router
      .of(Datacenter)
      .find(({ name, failed, proconsul }) => proconsul && !failed && (skippedUntil.get(name) ?? 0) <= host.now())

  function pause(): Promise<void> {
    return new Promise((resolve) => {
      const cancel = host.wake(host.now() + RETRY_MS, resolve)
      resume = () => {
        cancel()
        resolve()
      }
    })
  }

  async function run(): Promise<void> {
    const { signal } = stopped
    let position: { address: string; index: number } | undefined
    while (!signal.aborted) {
      const server = chooseServer()
      if (server === undefined) {
        await pause()
        continue
      }
      const { name, address } = server
      const args = { Datacenter, After: position?.address === address ? position.index : 0 }
      try {
        const changes = await pool.call(address, 'ACL.WatchChanges', args, { signal, timeoutMs: TIMEOUT_MS })
        position = { address, index: changes.Index }
        if (changes.Reset || changes.Changed?.length) onChanges(changes)
      } catch (error) {
        if (signal.aborted) return
        // The server may have restarted, which resets its index.
        position = undefined
        skippedUntil.set(name, host.now() + (isUnsupported(error) ? UNSUPPORTED_MS : RETRY_MS))
        log.debug('cannot watch ACL changes on this server', { server: name, error: messageOf(error) })
      }
    }
  }

  pools.onMember(area, (_event, { name, tags }) => {
    if (tags.role !== 'consul') return
    skippedUntil.delete(name)
    resume()
  })
  void run()
  return () => {
    stopped.abort()
    resume()
  }
}

function isUnsupported(error: unknown): boolean {
  return error instanceof ConsulError && (error.code === 'acl-disabled' || error.message.includes("can't find method"))
}
