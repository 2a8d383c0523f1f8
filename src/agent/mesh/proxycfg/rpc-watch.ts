/**
 * The live queries behind proxies' configuration. After an error the last result stays in force, unless the query has a
 * fallback and the error is final.
 */
import type { Log } from '../../../base/logging/log.ts'
import { messageOf } from '../../../base/message-of.ts'
import type { Instant } from '../../../base/text/units.ts'
import { POLICIES } from '../../../core/live/policies.ts'
import type { Policy } from '../../../core/live/query.ts'
import type { Cancel, Host } from '../../../host/host.ts'
import type { IndexedCheckServiceNodes } from '../../../model/catalog/health-methods.ts'
import {
  ConsulError,
  type ErrorCode,
  type ErrorKind,
  isAclError,
  isShuttingDown,
  kindOf,
} from '../../../model/errors.ts'
import type { Caller, CancelSignal } from '../../../model/rpc.ts'
import { type Watch, type Watcher, watchQuery } from '../../dispatch/live/watch.ts'
import { patternValidation } from './patterns.ts'
import type { Rpc } from './queries.ts'
import { CatalogScope, type Scope } from './scopes.ts'

/** When the servers are down, all watches fail at once. */
const LOG_INTERVAL_MS = 10_000
/**
 * How long the local servers must have been available before a failing query gets its fallback. A restarted server
 * needs this time to rejoin the WAN, and proxies must not lose their remote upstreams meanwhile.
 */
export const SETTLE_MS = 10_000
/** Errors after which a fallback is the true result. */
const FINAL: readonly (ErrorCode | undefined)[] = ['permission-denied', 'query-not-found']
/** Errors of servers that are older than the query, such as Consul 1.8's, or that have peering disabled. */
const UNSUPPORTED: readonly (ErrorKind | undefined)[] = ['unknown-config-kind', 'unknown-method', 'peering-disabled']
/** Errors that say nothing about the query. */
const TRANSIENT: readonly (ErrorCode | undefined)[] = [
  ...(['no-servers', 'shutting-down', 'acl-not-found'] as const),
  ...(['rate-limited', 'retry-elsewhere', 'retry-later'] as const),
]

type AnyReply = Partial<IndexedCheckServiceNodes>

export interface ProxyWatchesDeps {
  host: Pick<Host, 'now' | 'wake' | 'scheduler' | 'random'>
  caller: Pick<Caller, 'call'>
  datacenter: string
  stopping: CancelSignal
  log: Log
}

export class ProxyWatches {
  readonly #deps: ProxyWatchesDeps
  readonly #watches = new Set<Watch>()
  #loggedAt: Instant = Number.NEGATIVE_INFINITY
  /** The start, or the last failure of a query that any working server answers. */
  #unsettledAt: Instant
  #isDown = false

  constructor(deps: ProxyWatchesDeps) {
    this.#deps = deps
    this.#unsettledAt = deps.host.now()
    deps.stopping.addEventListener('abort', () => {
      for (const watch of this.#watches) watch.stop()
    })
  }

  /** Follows the result of an RPC. */
  rpc<T>(rpc: Rpc<T>, scope: Scope, publish: (value: T) => void): Cancel {
    const { host, caller, datacenter } = this.#deps
    const catalog = scope instanceof CatalogScope ? scope : undefined
    const probesServers = rpc.method === 'ConnectCA.Roots'
    const policy = rpc.pollMs === undefined ? POLICIES.proxy : { ...POLICIES.proxyUnindexed, intervalMs: rpc.pollMs }
    let Token = ''
    let hasResult = false
    let instances = 0
    if (rpc.initial !== undefined) publish(rpc.initial)
    const watcher: Watcher<AnyReply> = {
      async read(options, signal) {
        Token = scope.token()
        const args = { ...rpc.args, Datacenter: rpc.args.Datacenter || datacenter, Token, ...options }
        const reply = (await caller.call(rpc.method, args as never, { signal })) as AnyReply
        if (catalog !== undefined && reply.ResultsFilteredByACLs) throw new ConsulError('permission-denied')
        return reply
      },
      doubts(reply) {
        // A polled result has no index to compare, and a stream does not say whether ACLs have filtered it.
        if (rpc.pollMs !== undefined) return hasResult && reply.KnownLeader === false
        return catalog !== undefined && reply.streamed === true && (reply.Nodes?.length ?? 0) < instances
      },
      onReply: async (reply, _, signal) => {
        if (probesServers) this.#onServersUp()
        const result = rpc.result(reply as never)
        const patterns = rpc.patterns?.(result) ?? []
        if (patterns.length > 0) await host.scheduler.run(patternValidation(patterns), signal)
        if (signal.aborted) return
        hasResult = true
        instances = reply.Nodes?.length ?? 0
        publish(result)
      },
      onError: (error, { askedLeader }) => {
        const code = error instanceof ConsulError ? error.code : undefined
        if (probesServers) [this.#unsettledAt, this.#isDown] = [host.now(), true]
        if (catalog !== undefined && code !== undefined && isAclError(code)) return catalog.demote(Token)
        // A server with an old state may not know the query or the token's permissions yet.
        if (rpc.fallback === undefined || TRANSIENT.includes(code) || (hasResult && !askedLeader)) return
        const isSettled = !this.#isDown && host.now() - this.#unsettledAt >= SETTLE_MS
        const isLasting = isSettled && !hasResult && code !== 'no-leader'
        if (FINAL.includes(code) || UNSUPPORTED.includes(kindOf(error)) || isLasting) publish(rpc.fallback)
      },
    }
    return this.start(() => `${rpc.method} ${JSON.stringify(rpc.args)}`, policy, watcher, catalog)
  }

  /**
   * Starts a watch whose failures are logged.
   * @param catalog restarts it when its token changes
   */
  start<R extends object>(describe: () => string, policy: Policy, watcher: Watcher<R>, catalog?: CatalogScope): Cancel {
    const { host, stopping } = this.#deps
    if (stopping.aborted) return () => {}
    const watch = watchQuery(host, policy, {
      ...watcher,
      onError: (error, attempt) => {
        // A refusal concerns this watch alone, so it is always logged, but only once.
        if (attempt.failure === 'refused') {
          if (attempt.failures === 1) this.#log(describe(), messageOf(error))
        } else if (!isShuttingDown(error)) this.warn(describe(), messageOf(error))
        watcher.onError?.(error, attempt)
      },
    })
    this.#watches.add(watch)
    const unsubscribe = catalog?.onTokenChange(() => this.#inTurn(watch, () => watch.restart()))
    return () => {
      unsubscribe?.()
      this.#watches.delete(watch)
      watch.stop()
    }
  }

  /** Logs a failure, unless another was logged recently. */
  warn(watch: string, error: string): void {
    const { host, stopping } = this.#deps
    if (stopping.aborted || host.now() - this.#loggedAt < LOG_INTERVAL_MS) return
    this.#loggedAt = host.now()
    this.#log(watch, error)
  }

  #log(watch: string, error: string): void {
    this.#deps.log.warn('failed to watch proxy configuration; retrying', { watch, error })
  }

  #onServersUp(): void {
    if (!this.#isDown) return
    this.#isDown = false
    for (const watch of this.#watches) this.#inTurn(watch, () => watch.readNow())
  }

  /** For what all watches do at once. */
  #inTurn(watch: Watch, run: () => void): void {
    this.#deps.host.scheduler.defer('xds', () => {
      if (this.#watches.has(watch)) run()
    })
  }
}
