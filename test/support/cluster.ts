/**
 * A cluster without agents, for testing the store and the methods. It calls the method table as the dispatcher does,
 * and applies each write immediately at the next index.
 */

import { seededRandom } from '../../src/base/random.ts'
import { type Authorizer, allowAll } from '../../src/core/acl/authorizer.ts'
import { methods as defaultMethods } from '../../src/core/methods/index.ts'
import { PendingWork } from '../../src/core/methods/pending-work.ts'
import {
  type Env,
  type Failover,
  type FoundOnce,
  isFailover,
  type MethodTable,
  type NonBlockingRead,
  type QueryContext,
  type Read,
  type Write,
} from '../../src/core/methods/table.ts'
import { memoryRows } from '../../src/core/store/engine/memory.ts'
import { type Commit, makeStore, type Store, type WatchSet } from '../../src/core/store/store.ts'
import type { NodeService, RegisterRequest } from '../../src/model/catalog/catalog.ts'
import { NO_SERVICE } from '../../src/model/catalog/catalog.ts'
import type { HealthCheck } from '../../src/model/catalog/health.ts'
import { NO_CHECK } from '../../src/model/catalog/health.ts'
import type { Command } from '../../src/model/command.ts'
import { ConsulError } from '../../src/model/errors.ts'
import type { DirEntry } from '../../src/model/kv/kv.ts'
import { NO_SESSION, type Session } from '../../src/model/kv/session.ts'
import type { Args, Method, Reply } from '../../src/model/rpc.ts'

export interface TestCluster {
  store: Store
  env: Env
  /** Keys that are in their lock delay. */
  lockDelayed: Set<string>
  /** @throws ConsulError */
  call<M extends Method>(method: M, args: Args<M>, authorizer?: Authorizer): Reply<M>
  /** The command that the method would propose; undefined if it responds without one. */
  propose<M extends Method>(method: M, args: Args<M>, authorizer?: Authorizer): Command | undefined
  apply(command: Command): Commit
  /** The other datacenters, nearest first. `remote` fakes calls to them by returning a reply or throwing. */
  others: string[]
  remote(method: Method, args: unknown): unknown
  /** If set, called with the watch set of each read. */
  traced: ((watchSet: WatchSet) => void) | undefined
}

/** @param options.methods replace those of the default table, as an agent's settings do */
export function makeCluster(options: { applied?: number; methods?: Partial<MethodTable> } = {}): TestCluster {
  const methods: MethodTable = { ...defaultMethods, ...options.methods }
  const store = makeStore(memoryRows())
  if (options.applied !== undefined) store.advance(options.applied)
  const lockDelayed = new Set<string>()
  let ids = 0
  const env: Env = {
    now: 0,
    uuid: () => `00000000-0000-4000-8000-${String(++ids).padStart(12, '0')}`,
    lockDelayed: (key) => lockDelayed.has(key),
    tryOut: (commands) => store.tryOut(commands),
    // Writes are applied at once, so none is pending. Nothing deletes the keys that are due.
    expiry: { clock: () => 1, isWriting: () => false, writing: () => {} },
    datacenter: 'dc1',
    node: 'server',
  }

  const context: QueryContext = {
    ...env,
    random: seededRandom(1),
    datacenters: () => [env.datacenter, ...cluster.others],
    authorize: () => allowAll,
  }

  const apply = (command: Command): Commit => store.apply(store.applied + 1, command)

  function proposal<M extends Method>(method: M, args: Args<M>, authorizer: Authorizer) {
    const definition = methods[method] as Write<M>
    const first = store.read((txn) => definition.propose(txn, args, authorizer, env))
    if ('response' in first || first.check === undefined) return first
    const checked = store.read(first.check).drain()
    return store.read((txn) => definition.propose(txn, args, authorizer, env, checked))
  }

  const cluster: TestCluster = {
    store,
    env,
    lockDelayed,
    apply,
    others: [],
    remote: () => {
      throw new ConsulError('no-path-to-datacenter')
    },
    traced: undefined,
    propose(method, args, authorizer = allowAll) {
      const proposed = proposal(method, args, authorizer)
      return 'command' in proposed ? proposed.command : undefined
    },
    call<M extends Method>(method: M, args: Args<M>, authorizer: Authorizer = allowAll): Reply<M> {
      const definition = methods[method]
      if (definition.kind === 'read') {
        const { value, watchSet } = store.trace((txn) => (definition as Read<M>).run(txn, args, authorizer))
        cluster.traced?.(watchSet)
        return value as Reply<M>
      }
      if (definition.kind === 'once') {
        const { Token = '' } = args as { Token?: string }
        const authorize = (token: string) => (token === Token ? authorizer : allowAll)
        const found = store.read((txn) =>
          (definition as NonBlockingRead<M>).run(txn, args, authorizer, { ...context, authorize }),
        )
        // Add the query metadata as the dispatcher does. A remote reply brings its own.
        const meta = { Index: 0, LastContact: 0, KnownLeader: true }
        return { ...meta, ...(finish<M>(drained(found), cluster) as object) } as Reply<M>
      }
      if (definition.kind === 'handler') throw new Error(`${method} is a handler, which this cluster cannot run`)
      const proposed = proposal(method, args, authorizer)
      if ('response' in proposed) return proposed.response
      if (proposed.command.type === 'Txn') proposed.command.body.awaited = true
      const { result, index } = apply(proposed.command)
      if (result.kind === 'failed')
        throw new ConsulError('refused', `${(definition as Write<M>).errorPrefix ?? ''}${result.message}`)
      return (
        proposed.done ??
        drained((definition as Write<M>).reply(result, proposed.command, index, authorizer, store, args))
      )
    },
  }
  return cluster
}

function drained<T>(found: T | PendingWork<T>): T {
  return found instanceof PendingWork ? found.drain() : found
}

/** Runs the remote part of a query against the fake datacenters. */
function finish<M extends Method>(found: FoundOnce<M> | Failover<M>, { remote }: TestCluster): unknown {
  if (!isFailover(found)) return found
  const replies: (Reply<'PreparedQuery.ExecuteRemote'> | undefined)[] = []
  for (const args of found.failoverTargets) {
    try {
      const reply = remote('PreparedQuery.ExecuteRemote', args) as Reply<'PreparedQuery.ExecuteRemote'>
      replies.push(reply)
      if (found.isFinal(reply)) break
    } catch (error) {
      if (!(error instanceof ConsulError)) throw error
      replies.push(undefined)
    }
  }
  return found.result(replies)
}

export function aRegistration(fields: Partial<RegisterRequest> & { Node: string }): RegisterRequest {
  return { Address: '10.0.0.1', ...fields }
}

export function aService(fields: Partial<NodeService>): NodeService {
  return { ...NO_SERVICE, ...fields }
}

export function aCheck(fields: Partial<HealthCheck>): HealthCheck {
  return { ...NO_CHECK, ...fields }
}

export function aSession(fields: Partial<Session>): Session {
  return { ...NO_SESSION, ...fields }
}

export function anEntry(fields: Partial<DirEntry> & { Key: string }): DirEntry {
  return { Value: null, Flags: 0n, LockIndex: 0, Session: '', CreateIndex: 0, ModifyIndex: 0, ...fields }
}
