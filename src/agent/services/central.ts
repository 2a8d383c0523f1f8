/**
 * Watches the central configuration (config entries) of this node's proxies and gateways, with one live query
 * each. core/local applies the results.
 */
import { messageOf } from '../../base/message-of.ts'
import { POLICIES } from '../../core/live/policies.ts'
import type { CentralConfigRequest, CentralDefaults } from '../../core/local/local.ts'
import type { Host } from '../../host/host.ts'
import { ConsulError, isAclError, isShuttingDown } from '../../model/errors.ts'
import type { Caller } from '../../model/rpc.ts'
import { type Watch, watchQuery } from '../dispatch/live/watch.ts'

const FETCH_TIMEOUT_MS = 2_000

export interface Central {
  follow(id: string, request: CentralConfigRequest): void
  unfollow(id: string): void
  /**
   * Fetches the configuration once.
   * @returns undefined if the servers do not deliver it in time
   * @throws ConsulError naming the service if the token is denied
   */
  fetch(id: string, request: CentralConfigRequest): Promise<CentralDefaults | undefined>
  /** Starts the queries; none run before this. */
  start(): void
  /** Retries failed queries immediately. */
  retryNow(): void
  stop(): void
}

interface Followed {
  request: CentralConfigRequest
  /** Undefined until `start`. */
  reading: Watch | undefined
}

export function followCentral(deps: {
  host: Pick<Host, 'now' | 'wake' | 'log'>
  caller: Pick<Caller, 'call'>
  onDefaults(id: string, defaults: CentralDefaults): void
  /** The service's token is unknown or may not read its configuration. The query is retried. */
  onDenied(id: string): void
}): Central {
  const { host, caller, onDefaults, onDenied } = deps
  const watches = new Map<string, Followed>()
  let started = false

  function startWatch(id: string, watch: Followed): void {
    watch.reading = watchQuery(host, POLICIES.background, {
      read: (blocking, signal) =>
        caller.call('ConfigEntry.ResolveServiceConfig', { ...watch.request, ...blocking }, { signal }),
      onReply: (reply) => onDefaults(id, reply),
      onError(error) {
        if (isShuttingDown(error)) return
        if (error instanceof ConsulError && isAclError(error.code)) onDenied(id)
        host.log.error('error handling service update', {
          error: `error watching service config: ${messageOf(error)}`,
        })
      },
    })
  }

  return {
    follow(id, request) {
      const before = watches.get(id)
      if (before !== undefined && JSON.stringify(before.request) === JSON.stringify(request)) return
      before?.reading?.stop()
      const watch: Followed = { request, reading: undefined }
      watches.set(id, watch)
      if (started) startWatch(id, watch)
    },
    unfollow(id) {
      watches.get(id)?.reading?.stop()
      watches.delete(id)
    },
    async fetch(id, request) {
      const timeout = new AbortController()
      const { signal } = timeout
      const timedOut = new Promise<undefined>((resolve) => signal.addEventListener('abort', () => resolve(undefined)))
      const cancel = host.wake(host.now() + FETCH_TIMEOUT_MS, () => timeout.abort())
      try {
        const reply = caller.call('ConfigEntry.ResolveServiceConfig', { ...request, AllowStale: true }, { signal })
        return await Promise.race([reply, timedOut])
      } catch (error) {
        if (!(error instanceof ConsulError && isAclError(error.code))) return undefined
        const what = `could not retrieve initial service_defaults config for service "${id}"`
        throw new ConsulError(error.code, `${what}: ${error.message}`, { cause: error })
      } finally {
        cancel()
      }
    },
    start() {
      if (started) return
      started = true
      for (const [id, watch] of watches) startWatch(id, watch)
    },
    retryNow() {
      for (const { reading } of watches.values()) reading?.readNow()
    },
    stop() {
      for (const { reading } of watches.values()) reading?.stop()
      watches.clear()
    },
  }
}
