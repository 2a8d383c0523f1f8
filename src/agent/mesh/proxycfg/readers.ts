/**
 * The readers that generators use (core/xds/reader.ts), on the graph. A query or derivation is tried in the catalog
 * scope first, where all proxies share it, and falls back to the token's own scope if it needs anything from there.
 */

import type { Log } from '../../../base/logging/log.ts'
import { drain, type Slices } from '../../../base/slices.ts'
import type { Derivation, ProxyQueries, ProxyReader } from '../../../core/xds/reader.ts'
import { eachInSteps } from '../../../core/xds/steps.ts'
import type { IssuedCert } from '../../../model/mesh/connect-ca.ts'
import type { Backend } from '../../../serve/backend.ts'
import { type Cell, type Graph, PENDING } from './graph.ts'
import { localSource, watchLeaf } from './local-watches.ts'
import { RPC_QUERIES, type Rpc, type RpcQueries } from './queries.ts'
import type { ProxyWatches } from './rpc-watch.ts'
import type { CatalogScope, Scope, TokenScope } from './scopes.ts'

/** Thrown in the catalog scope by a read whose result depends on the token. */
const NEEDS_TOKEN = Symbol('needs token')

/** A derivation in the catalog scope, if the token may use that, and in the token's own. */
export interface ScopedCell<T> {
  /** Equal for equal derivations in the same scope. */
  readonly key: string
  get(): Slices<T>
}

export interface Readers {
  /** A computation that gets a reader. Its warnings are logged when they first appear. */
  cell<T>(
    key: string,
    scope: TokenScope,
    steps: (reader: ProxyReader) => Slices<T>,
    fields: Record<string, string>,
  ): Cell<T>
  /** A derivation whose result is passed through `finish`, which must be a long-lived function. */
  derived<T, U>(
    scope: TokenScope,
    derivation: Derivation<ProxyReader, T>,
    finish: (value: T) => Slices<U>,
  ): ScopedCell<U>
  query<K extends keyof RpcQueries>(scope: TokenScope, query: K, args: RpcQueries[K]['args']): RpcQueries[K]['result']
}

export interface ReadersDeps {
  graph: Graph
  backend: Pick<Backend, 'leaf' | 'self'>
  catalog: CatalogScope
  watches: ProxyWatches
  log: Log
}

export function makeReaders(deps: ReadersDeps): Readers {
  const { graph, backend, catalog, watches, log } = deps
  const functionIds = new WeakMap<object, number>()
  let functionCount = 0

  function idOf(fn: object): number {
    if (!functionIds.has(fn)) functionIds.set(fn, ++functionCount)
    return functionIds.get(fn)!
  }

  /** @param own undefined in the catalog scope */
  function query(own: TokenScope | undefined, name: keyof RpcQueries, args: object): unknown {
    const rpc = RPC_QUERIES[name](args as never) as Rpc<unknown>
    // A token's permissions in another datacenter may differ from those that this agent knows.
    const isShared = rpc.shared && (rpc.args.Datacenter || backend.self.datacenter) === backend.self.datacenter
    const scope: Scope | undefined = isShared && own?.readsCatalog !== false ? catalog : own
    if (scope === undefined) throw NEEDS_TOKEN
    return graph.get({
      key: `${scope.id} ${name} ${rpc.method} ${keyOf(rpc.args)}`,
      start: (publish) => watches.rpc(rpc, scope, publish),
    })
  }

  function read(own: TokenScope | undefined, name: keyof ProxyQueries, args: object): unknown {
    if (name !== 'leaf' && name !== 'canRepresent' && name !== 'exposedChecks') return query(own, name, args)
    if (own === undefined) throw NEEDS_TOKEN
    if (name === 'exposedChecks') {
      const { serviceId } = args as ProxyQueries['exposedChecks']['args']
      const { self } = backend
      return graph.get(localSource(self, `exposed checks ${serviceId}`, () => self.exposedChecks(serviceId)))
    }
    const request = args as ProxyQueries['leaf']['args']
    const leaf: Cell<IssuedCert | null> = {
      key: `${own.id} leaf ${keyOf(args)}`,
      start: (publish) => watchLeaf(deps, request, own.token(), publish),
    }
    if (name === 'canRepresent') {
      const { authorizer } = own
      const { service, meshGateway } = request
      return (
        (meshGateway
          ? authorizer.allowed('mesh', 'write', '')
          : authorizer.allowed('service', 'write', service) && authorizer.allowed('intention', 'read', service)) &&
        // A computation of its own, so that a renewal does not run the generator.
        graph.get({ key: `has ${leaf.key}`, compute: () => graph.get(leaf) !== null })
      )
    }
    const issued = graph.get(leaf)
    if (issued === null) throw PENDING
    return issued
  }

  function cell<T>(
    key: string,
    own: TokenScope | undefined,
    steps: (reader: ProxyReader) => Slices<T>,
    fields?: Record<string, string>,
  ): Cell<T> {
    let logged: ReadonlySet<string> | undefined
    return {
      key,
      *steps() {
        let warnings: Set<string> | undefined
        const result = yield* steps({
          read: (name, args) => read(own, name, args) as never,
          entry: (kind, name) => query(own, 'entry', { kind, name }) as never,
          each: (items, fn) => drain(eachInSteps(items, fn)),
          derive: (fn, args) => drain(derived(own, { compute: fn, args }, unchanged).get()),
          warn(message) {
            warnings ??= new Set()
            warnings.add(message)
          },
        })
        for (const message of warnings ?? []) {
          if (!logged?.has(message)) log.warn(message, fields)
          yield
        }
        logged = warnings
        return result
      },
    }
  }

  function derived<T, U>(
    own: TokenScope | undefined,
    { compute, args }: Derivation<ProxyReader, T>,
    finish: (value: T) => Slices<U>,
  ): ScopedCell<U> {
    const name = `${idOf(compute)} ${idOf(finish)} ${keyOf(args)}`
    const inScope = (scope: TokenScope | undefined) =>
      graph.intern(cell(`${(scope ?? catalog).id} ${name}`, scope, (reader) => finish(compute(reader, args as never))))
    let current = inScope(own?.readsCatalog === false ? own : undefined)
    return {
      key: current.key,
      *get() {
        try {
          return yield* graph.getInSteps(current)
        } catch (error) {
          if (error !== NEEDS_TOKEN || own === undefined) throw error
          current = inScope(own)
          return yield* graph.getInSteps(current)
        }
      },
    }
  }

  return { cell, derived, query: query as Readers['query'] }
}

function* unchanged<T>(value: T): Slices<T> {
  yield
  return value
}

function keyOf(args: unknown): string {
  try {
    return JSON.stringify(args)
  } catch {
    // Integers in opaque configuration are bigints. A replacer for all keys would be several times slower.
    return JSON.stringify(args, (_, value: unknown) => (typeof value === 'bigint' ? Number(value) : value))
  }
}
