/** Serves RPCs from a snapshot, with a server's own read methods and token resolver, and refuses all others. */
import { type Disposables, stop } from '../../base/disposables.ts'
import { healthHistoryMethods } from '../../core/methods/catalog/health-history.ts'
import type { MethodTable } from '../../core/methods/table.ts'
import { StatusChanges } from '../../core/store/catalog/status-changes.ts'
import type { Store } from '../../core/store/store.ts'
import type { Host } from '../../host/host.ts'
import { NOT_REPLICATING } from '../../model/acl/replication.ts'
import { ConsulError } from '../../model/errors.ts'
import { type HandlerMethod, isWrite } from '../../model/method-traits.ts'
import type { Args, CallContext, Caller, Method, Reply } from '../../model/rpc.ts'
import { decideAccess } from '../acl/handlers.ts'
import { authorizeWith, type ResolveToken } from '../acl/resolved-token.ts'
import { serverResolver } from '../acl/resolver.ts'
import { secondaryResolvers } from '../acl/secondary-resolvers.ts'
import type { RuntimeConfig } from '../config/runtime.ts'
import { autopilotConfiguration } from '../dispatch/handlers/operator.ts'
import { methodTable } from '../dispatch/method-table.ts'
import { makeFreshness, type ReplicaStatus } from '../dispatch/reads/freshness.ts'
import { LocalReads } from '../dispatch/reads/local-reads.ts'
import { type Handlers, remoteDatacenter } from '../dispatch/routing.ts'
import { failOver } from '../dispatch/servers/failover.ts'
import { dispatchMeters } from '../telemetry/meters.ts'
import { notInSnapshot, refuseWrite } from './refusals.ts'
import type { Viewer } from './viewer.ts'

export interface FrozenDeps {
  config: RuntimeConfig
  host: Host
  store: Store
  viewer: Viewer
  disposables: Disposables
}

/** No other replica can have a later state, so every consistency mode is met. */
const ONLY_REPLICA: ReplicaStatus = {
  isLeader: () => true,
  knowsLeader: () => true,
  leaseHolds: () => true,
  isCaughtUp: () => true,
  freshUntil: () => Number.POSITIVE_INFINITY,
}

/** The snapshot's tokens resolve too: a prepared query may hold one. It is the listener that keeps them out. */
export function frozenResolver({ config, host, store, viewer }: FrozenDeps): ResolveToken {
  const deps = { config, host, log: host.log, tokens: { get: () => '' }, caller: { call: notInSnapshot } }
  const stored = serverResolver({ ...deps, store, serverSecret: '', secondaryResolvers })
  const own = serverResolver({ ...deps, store: viewer.store, serverSecret: '', secondaryResolvers })
  return (secret) => (secret === viewer.token.SecretID ? own(secret) : stored(secret))
}

export function frozenCaller(deps: FrozenDeps, resolveToken: ResolveToken): Caller {
  const { config, host, store, viewer, disposables } = deps
  const methods: MethodTable = {
    ...methodTable(config, host),
    ...healthHistoryMethods(new StatusChanges(host.date, store.applied)),
  }
  const authorize = authorizeWith(resolveToken)
  const datacenters = () => [config.datacenter]
  const handlers: Partial<Handlers> = {
    'ACL.Authorize': async ({ Token, Requests }) => decideAccess(await authorize(Token), Requests),
    'ACL.ReplicationStatus': () => NOT_REPLICATING,
    'Catalog.ListDatacenters': datacenters,
    'Operator.AutopilotGetConfiguration': async ({ Token }) => autopilotConfiguration(store, await authorize(Token)),
  }
  const readsOf = (store: Store) =>
    new LocalReads({
      host,
      config,
      store,
      resolveToken,
      datacenters,
      freshness: makeFreshness(host, ONLY_REPLICA),
      meters: dispatchMeters(host.metrics),
      verifyLeader: async () => {},
      lockDelayed: () => false,
      failOver: (failover, _method, _args, { signal }) => failOver(host, { call }, failover, signal),
    })
  const reads = disposables.adopt(readsOf(store), stop)
  const viewerReads = disposables.adopt(readsOf(viewer.store), stop)
  const viewerIds = [viewer.token.SecretID, viewer.token.AccessorID]

  async function call<M extends Method>(method: M, args: Args<M>, context: CallContext = {}): Promise<Reply<M>> {
    const definition = methods[method]
    if (definition.kind === 'write' || isWrite(method)) return refuseWrite()
    if (remoteDatacenter(args, config.datacenter) !== undefined) throw new ConsulError('no-path-to-datacenter')
    if (definition.kind === 'handler') {
      const handler = handlers[method as HandlerMethod] ?? notInSnapshot
      return (handler as (args: unknown) => Reply<M> | Promise<Reply<M>>)(args)
    }
    const isOfViewer = method === 'ACL.TokenRead' && viewerIds.includes((args as Args<'ACL.TokenRead'>).TokenID)
    return (isOfViewer ? viewerReads : reads).call(method, definition, args, context)
  }

  return { call, peek: () => undefined }
}
