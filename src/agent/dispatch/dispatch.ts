/**
 * The prologue of every RPC method, written once around the method table: which datacenter, who leads (at-leader.ts), whose
 * token, may the answer be stale (freshness.ts), must the caller block, what goes into the log. What a method means is in
 * core/methods.
 */
import type { Log } from '../../base/log.ts'
import type { Instrument } from '../../base/metrics.ts'
import { type Instant, NANOS_PER_MS } from '../../base/units.ts'
import type { Authorizer } from '../../core/acl/authorizer.ts'
import { demand } from '../../core/acl/denied.ts'
import type {
  Elsewhere,
  Env,
  FoundOnce,
  MethodTable,
  Once,
  Read,
  Surroundings,
  Write,
} from '../../core/methods/table.ts'
import type { Store } from '../../core/store/store.ts'
import type { Host } from '../../host/host.ts'
import { ConsulError } from '../../model/errors.ts'
import type { QueryMeta, QueryOptions, ToDatacenter } from '../../model/query.ts'
import type { Args, CallContext, Caller, Method, Reply } from '../../model/rpc.ts'
import { type FindRights, lasting, type Rights } from '../acl/rights.ts'
import type { RuntimeConfig } from '../config/runtime.ts'
import type { Replica } from '../raft/replica.ts'
import type { Pool } from '../rpc/pool.ts'
import { dispatchMeters } from '../telemetry/meters.ts'
import { makeLeaderCalls } from './at-leader.ts'
import { makeFreshness } from './freshness.ts'
import type { PendingWrites } from './pending-writes.ts'
import {
  type ActMethod,
  type Acts,
  datacenterOf,
  isPrimarys,
  LEADERS_ACTS,
  LEADERS_READS,
  type Place,
  placed,
} from './places.ts'
import { makeReads } from './reads.ts'
import { callDatacenter } from './remote.ts'
import type { Router } from './router.ts'
import { isOfAll, usageOfAll } from './usage.ts'

/** A blocking read's wait is stretched by a random part of it up to this, so that crowds spread. */
const WAIT_JITTER_FRACTION = 1 / 16
/** In so many steps: timers that run as long as others cost the system of timers next to nothing. */
const WAIT_JITTER_STEPS = 64
/** Whoever takes stale answers wants them soon: programs that ask by DNS give up after five seconds. */
const STALE_HOLD_MS = 3_000
const CONTENDED = 'write timed out: concurrent writes keep replacing the same entries, try again'

export interface DispatchParts {
  host: Host
  config: Pick<
    RuntimeConfig,
    'datacenter' | 'primaryDatacenter' | 'defaultQueryTime' | 'maxQueryTime' | 'rpcHoldTimeout'
  > & { acl: Pick<RuntimeConfig['acl'], 'enabled'> }
  methods: MethodTable
  acts: Acts
  store: Store
  replica: Replica
  /** Absent with ACLs disabled. */
  pendingWrites?: Pick<PendingWrites, 'conflict'> | undefined
  /** What tokens may do. */
  rights: FindRights
  /** Calls other servers. */
  pool: Pick<Pool, 'call'>
  /** Who answers in other datacenters. */
  router: Pick<Router, 'of' | 'failed'>
  env: Env
  log: Log
}

export interface Dispatch extends Caller {
  /** This server leads and has applied everything that was committed before its term. */
  setReady(ready: boolean): void
  /** This server leaves: whoever would wait here for a leader is told at once that there is none, and asks elsewhere. */
  holdNobody(): void
  /** Runs when the writes before it are done whose proposals build on what they read; those after it wait. */
  inTurn<T>(run: () => Promise<T>): Promise<T>
  /** Frees everyone who waits. */
  stop(): void
}

export function makeDispatch(parts: DispatchParts): Dispatch {
  const { host, config, methods, acts, store, replica, rights, pool, router, env, log } = parts
  const fresh = makeFreshness(host, replica)
  const leader = makeLeaderCalls({ host, config, replica, pool })
  const reads = makeReads(host, store)
  const meters = dispatchMeters(host.metrics)

  /** The datacenter that the call is for, when it is another's. */
  function elsewhere(args: unknown): string | undefined {
    const wanted = datacenterOf(args as ToDatacenter)
    return wanted === undefined || wanted === '' || wanted === config.datacenter ? undefined : wanted
  }

  const rightsOf = (args: unknown, meaning?: { anyToken?: true }): Rights | Promise<Rights> =>
    meaning?.anyToken ? NOTHING : rights((args as QueryOptions).Token ?? '')

  function passed(found: unknown, args: QueryOptions): boolean {
    const index = args.MinQueryIndex ?? 0
    return index === 0 || Math.max(1, (found as QueryMeta).Index) > index
  }

  async function verify(): Promise<void> {
    const began = host.now()
    meters.verified.add(1)
    await replica.verify()
    meters.consistentRead.add(host.now() - began)
  }

  async function read<M extends Method>(
    method: M,
    meaning: Read<M>,
    args: Args<M>,
    context: CallContext,
  ): Promise<Reply<M>> {
    const options = args as QueryOptions
    const counts = meters.lookup(method)
    meters.query.add(1)
    if (fresh.needsQuorum(options)) await verify()
    const found = rightsOf(args, meaning)
    let mine = found instanceof Promise ? await found : found
    if (!options.MinQueryIndex) {
      const found = await reads.find(meaning, args, mine.can, context.signal)
      counts?.(args, found)
      return fresh.withMeta<M>(found)
    }
    const asked = Math.min(options.MaxQueryTime || config.defaultQueryTime, config.maxQueryTime)
    const jitter = Math.floor(host.random.float() * WAIT_JITTER_STEPS) / WAIT_JITTER_STEPS
    const waitMs = Math.ceil((asked / NANOS_PER_MS) * (1 + jitter * WAIT_JITTER_FRACTION))
    const isNews = (found: unknown) => passed(found, options)
    const wait = { fresh: isNews, until: host.now() + waitMs, signal: context.signal }
    const ended = meters.blocks()
    const { replaced } = store
    try {
      for (;;) {
        const found = await reads.findFresh(meaning, args, mine, wait)
        if (found !== undefined) {
          counts?.(args, found)
          return fresh.withMeta<M>(found)
        }
        // The token is another one by now, or none: then this throws.
        const before = mine
        mine = await rightsOf(args, meaning)
        // The ACLs changed, or a restore ended the rights along with the state: return although the index has not risen.
        if (mine.can.rules !== before.can.rules || store.replaced !== replaced) wait.fresh = () => true
      }
    } finally {
      ended()
    }
  }

  const around: Surroundings = {
    datacenter: config.datacenter,
    random: host.random,
    lockDelayed: env.lockDelayed,
    datacenters: () => acts['Catalog.ListDatacenters']({}) as string[],
    authorize(token) {
      const found = rights(token)
      if (found instanceof Promise) throw new Unresolved(token, found)
      return found.can
    },
  }

  /** A search may ask for the rights of tokens that it finds on its way: where others must be asked, it is begun anew. */
  async function runOnce<M extends Method>(meaning: Once<M>, args: Args<M>): Promise<ReturnType<Once<M>['run']>> {
    const { can } = await rightsOf(args, meaning)
    const resolved = new Map<string, Authorizer>()
    const authorize = (token: string) => resolved.get(token) ?? around.authorize(token)
    for (;;) {
      try {
        return store.read((txn) => meaning.run(txn, args, can, { ...around, authorize }))
      } catch (error) {
        if (!(error instanceof Unresolved)) throw error
        resolved.set(error.token, (await error.rights).can)
      }
    }
  }

  /** @returns undefined when somebody else must be asked first */
  function runOnceNow<M extends Method>(meaning: Once<M>, args: Args<M>): ReturnType<Once<M>['run']> | undefined {
    const mine = rightsOf(args, meaning)
    if (mine instanceof Promise) return undefined
    try {
      return store.read((txn) => meaning.run(txn, args, mine.can, around))
    } catch (error) {
      if (error instanceof Unresolved) return undefined
      throw error
    }
  }

  /** A search, and what it asks of other datacenters. */
  async function once<M extends Method>(meaning: Once<M>, args: Args<M>, context: CallContext): Promise<Reply<M>> {
    meters.query.add(1)
    if (fresh.needsQuorum(args as QueryOptions)) await verify()
    const found = await runOnce(meaning, args)
    if (!isElsewhere(found)) return fresh.withContact<M>(found)
    let step = found.next()
    while (step.done !== true) {
      const { method, args: asked } = step.value
      const reply = await call(method, asked, context).then(
        (value) => ({ value }),
        (error: unknown) => ({ error }),
      )
      step = 'value' in reply ? found.next(reply.value) : found.throw(reply.error)
    }
    // Another datacenter's reply tells how fresh it is itself.
    const answer = step.value as FoundOnce<M> & object
    return 'KnownLeader' in answer ? (answer as Reply<M>) : fresh.withContact<M>(answer)
  }

  function timedRead<T>(method: Method, run: () => Promise<T>): Promise<T> {
    return timed(meters.tookRead(method), run)
  }

  /** Only calls whose cost operators watch. */
  function timed<T>(meter: Instrument | undefined, run: () => Promise<T>): Promise<T> {
    if (meter === undefined) return run()
    const began = host.now()
    // Not `finally`, which takes three more turns of the microtask queue.
    return run().then(
      (value) => {
        meter.add(host.now() - began)
        return value
      },
      (error: unknown) => {
        meter.add(host.now() - began)
        throw error
      },
    )
  }

  /** The last of the writes that wait for each other. */
  let turn: Promise<unknown> = Promise.resolve()

  function inTurn<T>(run: () => Promise<T>): Promise<T> {
    const mine = turn.then(run)
    turn = mine.catch(() => {})
    return mine
  }

  function write<M extends Method>(meaning: Write<M>, args: Args<M>): Promise<Reply<M>> {
    if (meaning.before === undefined) return writeInTurn(meaning, args)
    const found = async () => meaning.before!(store, args, (await rightsOf(args)).can, env)
    return found().then(() => writeInTurn(meaning, args))
  }

  function writeInTurn<M extends Method>(meaning: Write<M>, args: Args<M>): Promise<Reply<M>> {
    return meaning.inTurn === true ? inTurn(() => writeNow(meaning, args)) : writeNow(meaning, args)
  }

  async function writeNow<M extends Method>(
    meaning: Write<M>,
    args: Args<M>,
    waitingSince?: Instant,
  ): Promise<Reply<M>> {
    const found = rightsOf(args)
    const { can } = found instanceof Promise ? await found : found
    // Leadership may have changed during a wait, and a new leader's state lags until it is ready.
    if (!leader.ready) throw new ConsulError('no-leader')
    const proposal = store.read((txn) => meaning.propose(txn, args, can, env))
    if ('answer' in proposal) return proposal.answer
    const conflict = parts.pendingWrites?.conflict(proposal.command)
    if (conflict !== undefined) {
      const since = waitingSince ?? host.now()
      if (host.now() - since > config.rpcHoldTimeout) throw new ConsulError('refused', CONTENDED)
      await conflict
      return writeNow(meaning, args, since)
    }
    const { index, result } = await replica.propose(proposal.command)
    if (result.kind === 'failed') throw new ConsulError('refused', (meaning.refusal ?? '') + result.message)
    return proposal.done ?? meaning.reply(result, proposal.command, index, can, store)
  }

  /** A name that askers make up is no datacenter. */
  function countCrossing(datacenter: string): void {
    if (router.of(datacenter).length > 0) meters.crossDatacenter(datacenter)
  }

  function readAt<M extends Method>(
    method: M,
    args: Args<M>,
    context: CallContext,
    here: () => Promise<Reply<M>>,
  ): Promise<Reply<M>> {
    const { AllowStale } = args as QueryOptions
    if (fresh.maySeeStale(args as QueryOptions)) return here()
    return AllowStale === true ? staleElsewhere(method, args, context, here) : leader.call(method, args, context, here)
  }

  /** For what may be stale, from a server that is not up to date yet: the leader answers, if there is one soon. */
  async function staleElsewhere<M extends Method>(
    method: M,
    args: Args<M>,
    context: CallContext,
    here: () => Promise<Reply<M>>,
  ): Promise<Reply<M>> {
    try {
      return await leader.call(method, args, context, here, Math.min(config.rpcHoldTimeout, STALE_HOLD_MS))
    } catch (error) {
      if (!(error instanceof ConsulError && error.code === 'no-leader')) throw error
      fresh.standAlone()
      return here()
    }
  }

  const isSecondary = config.primaryDatacenter !== config.datacenter
  const place: Place = {
    secured: config.acl.enabled,
    datacenter: config.datacenter,
    primaryDatacenter: config.primaryDatacenter,
    get tokens() {
      return env.tokens
    },
  }

  function callElsewhere<M extends Method>(
    datacenter: string,
    method: M,
    args: Args<M>,
    context: CallContext,
  ): Promise<Reply<M>> {
    countCrossing(datacenter)
    return callDatacenter({ router, pool }, datacenter, method, args, context)
  }

  /** @param here unless it turns out that it is the primary datacenter's to do */
  function atLeader<M extends Method>(
    method: M,
    args: Args<M>,
    context: CallContext,
    here: () => Promise<Reply<M>>,
  ): Promise<Reply<M>> {
    if (!isSecondary || !store.read((txn) => isPrimarys(txn, method, args))) return here()
    return atPrimary(method, args, context)
  }

  async function atPrimary<M extends Method>(method: M, args: Args<M>, context: CallContext): Promise<Reply<M>> {
    const { primaryDatacenter: Datacenter } = config
    demand((await rightsOf(args)).can, 'acl', 'write', '')
    return callElsewhere(Datacenter, method, { ...args, Datacenter }, context)
  }

  async function call<M extends Method>(method: M, asked: Args<M>, context: CallContext = {}): Promise<Reply<M>> {
    const args = placed(method, asked, place)
    if (method === 'Operator.Usage' && isOfAll(args as Args<'Operator.Usage'>)) {
      const ask = (of: Args<'Operator.Usage'>) => call('Operator.Usage', of, context)
      const all = await usageOfAll(args as Args<'Operator.Usage'>, config.datacenter, around.datacenters(), ask, log)
      return all as Reply<M>
    }
    const datacenter = elsewhere(args)
    if (datacenter !== undefined) return callElsewhere(datacenter, method, args, context)
    const meaning = methods[method]
    switch (meaning.kind) {
      case 'read':
        return readAt(method, args, context, () => timedRead(method, () => read(method, meaning, args, context)))
      case 'once':
        return readAt(method, args, context, () => timedRead(method, () => once(meaning, args, context)))
      case 'write':
        return leader.call(method, args, context, () =>
          atLeader(method, args, context, () => timed(meters.took(method), () => write(meaning, args))),
        )
      case 'act': {
        const handler = acts[method as ActMethod] as (
          args: unknown,
          context: CallContext,
        ) => Reply<M> | Promise<Reply<M>>
        const run = () => handler(args, context)
        const meter = meters.took(method)
        const here = meter === undefined ? run : () => timed(meter, async () => run())
        const leaders =
          LEADERS_ACTS.has(method) || (LEADERS_READS.has(method) && !fresh.maySeeStale(args as QueryOptions))
        return leaders ? leader.call(method, args, context, here) : here()
      }
    }
  }

  return {
    call,

    peek(method, asked) {
      const args = placed(method, asked, place)
      const meaning = methods[method]
      if (meaning.kind !== 'read' && meaning.kind !== 'once') return undefined
      const options = args as QueryOptions
      if (!(leader.ready || fresh.maySeeStale(args)) || fresh.needsQuorum(options)) return undefined
      if (elsewhere(args) !== undefined) return undefined
      if (meaning.kind === 'once') {
        const began = host.now()
        const found = runOnceNow(meaning, args)
        if (found === undefined || isElsewhere(found)) return undefined
        meters.tookRead(method)?.add(host.now() - began)
        return fresh.withContact<typeof method>(found)
      }
      const mine = rightsOf(args, meaning)
      if (mine instanceof Promise) return undefined
      meters.query.add(1)
      const timer = meters.tookRead(method)
      const began = timer === undefined ? 0 : host.now()
      const found = reads.peek(meaning, args, mine.can)
      if (found === undefined || !passed(found, options)) return undefined
      meters.lookup(method)?.(args, found)
      timer?.add(host.now() - began)
      return fresh.withMeta<typeof method>(found)
    },

    setReady: leader.setReady,
    holdNobody: leader.holdNobody,
    inTurn,

    stop() {
      leader.stop()
      reads.stop()
    },
  }
}

/** Of those whose token is not looked at. */
const NOTHING = lasting({ allowed: () => false, all: false })

/** Whose rights are asked of other servers. No `Error`: it only ends a search that is begun anew. */
class Unresolved {
  readonly token: string
  readonly rights: Promise<Rights>

  constructor(token: string, rights: Promise<Rights>) {
    this.token = token
    this.rights = rights
  }
}

function isElsewhere<M extends Method>(
  found: ReturnType<Once<M>['run']>,
): found is Elsewhere<M, 'PreparedQuery.ExecuteRemote'> {
  return typeof found === 'object' && found !== null && Symbol.iterator in found
}
