/**
 * The steps that all RPC methods share, written once around the method table: forwarding to another datacenter or to
 * the leader (leader-calls.ts), token resolution, consistency (freshness.ts), blocking, and proposing to Raft. The methods
 * themselves are defined in core/methods.
 */
import type { Log } from '../../base/log.ts'
import type { Instrument } from '../../base/metrics.ts'
import { type Instant, NANOS_PER_MS } from '../../base/units.ts'
import type { Authorizer } from '../../core/acl/authorizer.ts'
import { requirePermission } from '../../core/acl/denied.ts'
import type {
  Env,
  FoundOnce,
  MethodTable,
  NonBlockingRead,
  QueryContext,
  Read,
  RemoteQuery,
  Write,
} from '../../core/methods/table.ts'
import type { Store } from '../../core/store/store.ts'
import type { Host } from '../../host/host.ts'
import { ConsulError } from '../../model/errors.ts'
import type { QueryMeta, QueryOptions, ToDatacenter } from '../../model/query.ts'
import type { Args, CallContext, Caller, Method, Reply } from '../../model/rpc.ts'
import { type ResolvedToken, type ResolveToken, staticToken } from '../acl/resolved-token.ts'
import type { RuntimeConfig } from '../config/runtime.ts'
import type { Replica } from '../raft/replica.ts'
import type { Pool } from '../rpc/pool.ts'
import { dispatchMeters } from '../telemetry/meters.ts'
import { makeFreshness } from './freshness.ts'
import { makeLeaderCalls } from './leader-calls.ts'
import type { PendingWrites } from './pending-writes.ts'
import { makeReads } from './reads.ts'
import { callDatacenter } from './remote.ts'
import type { Router } from './router.ts'
import {
  belongsToPrimary,
  datacenterOf,
  type HandlerMethod,
  type Handlers,
  LEADER_HANDLERS,
  LEADER_READS,
  type RoutingContext,
  routeArgs,
} from './routing.ts'
import { globalUsage, isGlobalUsage } from './usage.ts'

/** Maximum jitter of a blocking query's wait time, as a fraction of it. Spreads out timeouts. */
const WAIT_JITTER_FRACTION = 1 / 16
/** The jitter is quantized to this many steps, because timers of equal duration are much cheaper. */
const WAIT_JITTER_STEPS = 64
/** Maximum time that a stale read waits for a leader. DNS clients give up after five seconds. */
const STALE_HOLD_MS = 3_000
const CONTENDED = 'write timed out: concurrent writes keep replacing the same entries, try again'

export interface DispatchDeps {
  host: Host
  config: Pick<
    RuntimeConfig,
    'datacenter' | 'primaryDatacenter' | 'defaultQueryTime' | 'maxQueryTime' | 'rpcHoldTimeout'
  > & { acl: Pick<RuntimeConfig['acl'], 'enabled'> }
  methods: MethodTable
  handlers: Handlers
  store: Store
  replica: Replica
  /** Absent with ACLs disabled. */
  pendingWrites?: Pick<PendingWrites, 'conflict'> | undefined
  resolveToken: ResolveToken
  /** Connections to other servers. */
  pool: Pick<Pool, 'call'>
  /** Selects servers in other datacenters. */
  router: Pick<Router, 'of' | 'failed'>
  env: Env
  log: Log
}

export interface Dispatch extends Caller {
  /** Set once this server is the leader and has applied all entries committed before its term. */
  setReady(ready: boolean): void
  /**
   * Called when this server leaves: calls that would wait for a leader fail at once, so that clients try another
   * server.
   */
  stopHolding(): void
  /** Runs in the queue of serialized writes, which are those whose command depends on the state that they read. */
  serialize<T>(run: () => Promise<T>): Promise<T>
  /** Releases all waiting calls. */
  stop(): void
}

export function makeDispatch(deps: DispatchDeps): Dispatch {
  const { host, config, methods, handlers, store, replica, resolveToken, pool, router, env, log } = deps
  const freshness = makeFreshness(host, replica)
  const leader = makeLeaderCalls({ host, config, replica, pool })
  const reads = makeReads(host, store)
  const meters = dispatchMeters(host.metrics)

  /** The target datacenter of the call, or undefined if it is the local one. */
  function remoteDatacenter(args: unknown): string | undefined {
    const wanted = datacenterOf(args as ToDatacenter)
    return wanted === undefined || wanted === '' || wanted === config.datacenter ? undefined : wanted
  }

  const resolveRequestToken = (
    args: unknown,
    definition?: { skipToken?: true },
  ): ResolvedToken | Promise<ResolvedToken> =>
    definition?.skipToken ? DENY_ALL : resolveToken((args as QueryOptions).Token ?? '')

  function exceedsMinIndex(found: unknown, args: QueryOptions): boolean {
    const index = args.MinQueryIndex ?? 0
    return index === 0 || Math.max(1, (found as QueryMeta).Index) > index
  }

  async function verifyLeader(): Promise<void> {
    const start = host.now()
    meters.verified.add(1)
    await replica.verify()
    meters.consistentRead.add(host.now() - start)
  }

  async function read<M extends Method>(
    method: M,
    definition: Read<M>,
    args: Args<M>,
    context: CallContext,
  ): Promise<Reply<M>> {
    const options = args as QueryOptions
    const countLookup = meters.lookup(method)
    meters.query.add(1)
    if (freshness.needsQuorum(options)) await verifyLeader()
    const found = resolveRequestToken(args, definition)
    let requestToken = found instanceof Promise ? await found : found
    if (!options.MinQueryIndex) {
      const found = await reads.read(definition, args, requestToken.authorizer, context.signal)
      countLookup?.(args, found)
      return freshness.withMeta<M>(found)
    }
    const maxWait = Math.min(options.MaxQueryTime || config.defaultQueryTime, config.maxQueryTime)
    const jitter = Math.floor(host.random.float() * WAIT_JITTER_STEPS) / WAIT_JITTER_STEPS
    const waitMs = Math.ceil((maxWait / NANOS_PER_MS) * (1 + jitter * WAIT_JITTER_FRACTION))
    const isNewer = (found: unknown) => exceedsMinIndex(found, options)
    const wait = { exceedsMinIndex: isNewer, until: host.now() + waitMs, signal: context.signal }
    const unblock = meters.startBlocking()
    const { lastRestore } = store
    try {
      for (;;) {
        const found = await reads.blockingRead(definition, args, requestToken, wait)
        if (found !== undefined) {
          countLookup?.(args, found)
          return freshness.withMeta<M>(found)
        }
        // The token was changed or deleted, so resolve it again. If it was deleted, that throws.
        const before = requestToken
        requestToken = await resolveRequestToken(args, definition)
        // The ACLs changed, or a restore revoked the token: return although the index has not advanced.
        if (requestToken.authorizer.rules !== before.authorizer.rules || store.lastRestore !== lastRestore)
          wait.exceedsMinIndex = () => true
      }
    } finally {
      unblock()
    }
  }

  const queryContext: QueryContext = {
    datacenter: config.datacenter,
    random: host.random,
    lockDelayed: env.lockDelayed,
    datacenters: () => handlers['Catalog.ListDatacenters']({}) as string[],
    authorize(token) {
      const found = resolveToken(token)
      if (found instanceof Promise) throw new UnresolvedToken(token, found)
      return found.authorizer
    },
  }

  /**
   * Runs a non-blocking query, which may resolve further tokens that it reads. If one needs an RPC, the query restarts
   * once that token is resolved.
   */
  async function runOnce<M extends Method>(
    definition: NonBlockingRead<M>,
    args: Args<M>,
  ): Promise<ReturnType<NonBlockingRead<M>['run']>> {
    const { authorizer } = await resolveRequestToken(args, definition)
    const resolved = new Map<string, Authorizer>()
    const authorize = (token: string) => resolved.get(token) ?? queryContext.authorize(token)
    for (;;) {
      try {
        return store.read((txn) => definition.run(txn, args, authorizer, { ...queryContext, authorize }))
      } catch (error) {
        if (!(error instanceof UnresolvedToken)) throw error
        resolved.set(error.token, (await error.pending).authorizer)
      }
    }
  }

  /** @returns undefined if a token must first be resolved by RPC */
  function runOnceNow<M extends Method>(
    definition: NonBlockingRead<M>,
    args: Args<M>,
  ): ReturnType<NonBlockingRead<M>['run']> | undefined {
    const requestToken = resolveRequestToken(args, definition)
    if (requestToken instanceof Promise) return undefined
    try {
      return store.read((txn) => definition.run(txn, args, requestToken.authorizer, queryContext))
    } catch (error) {
      if (error instanceof UnresolvedToken) return undefined
      throw error
    }
  }

  /** Runs a non-blocking query and the calls to other datacenters that it yields. */
  async function once<M extends Method>(
    definition: NonBlockingRead<M>,
    args: Args<M>,
    context: CallContext,
  ): Promise<Reply<M>> {
    meters.query.add(1)
    if (freshness.needsQuorum(args as QueryOptions)) await verifyLeader()
    const found = await runOnce(definition, args)
    if (!isRemoteQuery(found)) return freshness.withContact<M>(found)
    let step = found.next()
    while (step.done !== true) {
      const { method, args: remoteArgs } = step.value
      const reply = await call(method, remoteArgs, context).then(
        (value) => ({ value }),
        (error: unknown) => ({ error }),
      )
      step = 'value' in reply ? found.next(reply.value) : found.throw(reply.error)
    }
    // A reply from another datacenter already has its own query metadata.
    const result = step.value as FoundOnce<M> & object
    return 'KnownLeader' in result ? (result as Reply<M>) : freshness.withContact<M>(result)
  }

  function timedRead<T>(method: Method, run: () => Promise<T>): Promise<T> {
    return timed(meters.readTimer(method), run)
  }

  /** Records the duration of `run` if the method has a metric. */
  function timed<T>(meter: Instrument | undefined, run: () => Promise<T>): Promise<T> {
    if (meter === undefined) return run()
    const start = host.now()
    // Uses `then` with two handlers, because `finally` would take three more microtask ticks.
    return run().then(
      (value) => {
        meter.add(host.now() - start)
        return value
      },
      (error: unknown) => {
        meter.add(host.now() - start)
        throw error
      },
    )
  }

  /** Tail of the queue of serialized writes. */
  let writeQueue: Promise<unknown> = Promise.resolve()

  function serialize<T>(run: () => Promise<T>): Promise<T> {
    const result = writeQueue.then(run)
    writeQueue = result.catch(() => {})
    return result
  }

  function write<M extends Method>(definition: Write<M>, args: Args<M>): Promise<Reply<M>> {
    if (definition.before === undefined) return serializeWrite(definition, args)
    const found = async () => definition.before!(store, args, (await resolveRequestToken(args)).authorizer, env)
    return found().then(() => serializeWrite(definition, args))
  }

  function serializeWrite<M extends Method>(definition: Write<M>, args: Args<M>): Promise<Reply<M>> {
    return definition.serialized === true ? serialize(() => writeNow(definition, args)) : writeNow(definition, args)
  }

  async function writeNow<M extends Method>(
    definition: Write<M>,
    args: Args<M>,
    waitingSince?: Instant,
  ): Promise<Reply<M>> {
    const found = resolveRequestToken(args)
    const { authorizer } = found instanceof Promise ? await found : found
    // Leadership may have changed during a wait, and a new leader's state lags until it is ready.
    if (!leader.ready) throw new ConsulError('no-leader')
    const proposal = store.read((txn) => definition.propose(txn, args, authorizer, env))
    if ('response' in proposal) return proposal.response
    const conflict = deps.pendingWrites?.conflict(proposal.command)
    if (conflict !== undefined) {
      const since = waitingSince ?? host.now()
      if (host.now() - since > config.rpcHoldTimeout) throw new ConsulError('refused', CONTENDED)
      await conflict
      return writeNow(definition, args, since)
    }
    const { index, result } = await replica.propose(proposal.command)
    if (result.kind === 'failed') throw new ConsulError('refused', (definition.errorPrefix ?? '') + result.message)
    return proposal.done ?? definition.reply(result, proposal.command, index, authorizer, store)
  }

  /** Counts only known datacenters: the name comes from the caller and becomes a metric label. */
  function countCrossDatacenter(datacenter: string): void {
    if (router.of(datacenter).length > 0) meters.crossDatacenter(datacenter)
  }

  function routeRead<M extends Method>(
    method: M,
    args: Args<M>,
    context: CallContext,
    runLocal: () => Promise<Reply<M>>,
  ): Promise<Reply<M>> {
    const { AllowStale } = args as QueryOptions
    if (freshness.canServeStale(args as QueryOptions)) return runLocal()
    return AllowStale === true
      ? forwardStaleRead(method, args, context, runLocal)
      : leader.call(method, args, context, runLocal)
  }

  /**
   * Handles a stale read on a server that has not caught up: forwards it to the leader if one is found soon, and serves
   * it locally otherwise.
   */
  async function forwardStaleRead<M extends Method>(
    method: M,
    args: Args<M>,
    context: CallContext,
    runLocal: () => Promise<Reply<M>>,
  ): Promise<Reply<M>> {
    try {
      return await leader.call(method, args, context, runLocal, Math.min(config.rpcHoldTimeout, STALE_HOLD_MS))
    } catch (error) {
      if (!(error instanceof ConsulError && error.code === 'no-leader')) throw error
      freshness.serveWithoutLeader()
      return runLocal()
    }
  }

  const isSecondary = config.primaryDatacenter !== config.datacenter
  const routing: RoutingContext = {
    aclEnabled: config.acl.enabled,
    datacenter: config.datacenter,
    primaryDatacenter: config.primaryDatacenter,
    get tokens() {
      return env.tokens
    },
  }

  function callRemote<M extends Method>(
    datacenter: string,
    method: M,
    args: Args<M>,
    context: CallContext,
  ): Promise<Reply<M>> {
    countCrossDatacenter(datacenter)
    return callDatacenter({ router, pool }, datacenter, method, args, context)
  }

  /** @param runLocal handles the write unless it must be forwarded to the primary datacenter */
  function writeOnLeader<M extends Method>(
    method: M,
    args: Args<M>,
    context: CallContext,
    runLocal: () => Promise<Reply<M>>,
  ): Promise<Reply<M>> {
    if (!isSecondary || !store.read((txn) => belongsToPrimary(txn, method, args))) return runLocal()
    return forwardToPrimary(method, args, context)
  }

  async function forwardToPrimary<M extends Method>(method: M, args: Args<M>, context: CallContext): Promise<Reply<M>> {
    const { primaryDatacenter: Datacenter } = config
    requirePermission((await resolveRequestToken(args)).authorizer, 'acl', 'write', '')
    return callRemote(Datacenter, method, { ...args, Datacenter }, context)
  }

  async function call<M extends Method>(method: M, rawArgs: Args<M>, context: CallContext = {}): Promise<Reply<M>> {
    const args = routeArgs(method, rawArgs, routing)
    if (method === 'Operator.Usage' && isGlobalUsage(args as Args<'Operator.Usage'>)) {
      const fetchUsage = (of: Args<'Operator.Usage'>) => call('Operator.Usage', of, context)
      const all = await globalUsage(
        args as Args<'Operator.Usage'>,
        config.datacenter,
        queryContext.datacenters(),
        fetchUsage,
        log,
      )
      return all as Reply<M>
    }
    const datacenter = remoteDatacenter(args)
    if (datacenter !== undefined) return callRemote(datacenter, method, args, context)
    const definition = methods[method]
    switch (definition.kind) {
      case 'read':
        return routeRead(method, args, context, () => timedRead(method, () => read(method, definition, args, context)))
      case 'once':
        return routeRead(method, args, context, () => timedRead(method, () => once(definition, args, context)))
      case 'write':
        return leader.call(method, args, context, () =>
          writeOnLeader(method, args, context, () => timed(meters.writeTimer(method), () => write(definition, args))),
        )
      case 'handler': {
        const handler = handlers[method as HandlerMethod] as (
          args: unknown,
          context: CallContext,
        ) => Reply<M> | Promise<Reply<M>>
        const run = () => handler(args, context)
        const meter = meters.writeTimer(method)
        const runLocal = meter === undefined ? run : () => timed(meter, async () => run())
        const needsLeader =
          LEADER_HANDLERS.has(method) || (LEADER_READS.has(method) && !freshness.canServeStale(args as QueryOptions))
        return needsLeader ? leader.call(method, args, context, runLocal) : runLocal()
      }
    }
  }

  return {
    call,

    peek(method, rawArgs) {
      const args = routeArgs(method, rawArgs, routing)
      const definition = methods[method]
      if (definition.kind !== 'read' && definition.kind !== 'once') return undefined
      const options = args as QueryOptions
      if (!(leader.ready || freshness.canServeStale(args)) || freshness.needsQuorum(options)) return undefined
      if (remoteDatacenter(args) !== undefined) return undefined
      if (definition.kind === 'once') {
        const start = host.now()
        const found = runOnceNow(definition, args)
        if (found === undefined || isRemoteQuery(found)) return undefined
        meters.readTimer(method)?.add(host.now() - start)
        return freshness.withContact<typeof method>(found)
      }
      const requestToken = resolveRequestToken(args, definition)
      if (requestToken instanceof Promise) return undefined
      meters.query.add(1)
      const timer = meters.readTimer(method)
      const start = timer === undefined ? 0 : host.now()
      const found = reads.peek(definition, args, requestToken.authorizer)
      if (found === undefined || !exceedsMinIndex(found, options)) return undefined
      meters.lookup(method)?.(args, found)
      timer?.add(host.now() - start)
      return freshness.withMeta<typeof method>(found)
    },

    setReady: leader.setReady,
    stopHolding: leader.stopHolding,
    serialize,

    stop() {
      leader.stop()
      reads.stop()
    },
  }
}

/** Deny-all token for methods that skip token resolution. */
const DENY_ALL = staticToken({ allowed: () => false, all: false })

/** Thrown to abort a query until a token is resolved by RPC. Not an `Error`, because it is only control flow. */
class UnresolvedToken {
  readonly token: string
  readonly pending: Promise<ResolvedToken>

  constructor(token: string, pending: Promise<ResolvedToken>) {
    this.token = token
    this.pending = pending
  }
}

function isRemoteQuery<M extends Method>(
  found: ReturnType<NonBlockingRead<M>['run']>,
): found is RemoteQuery<M, 'PreparedQuery.ExecuteRemote'> {
  return typeof found === 'object' && found !== null && Symbol.iterator in found
}
