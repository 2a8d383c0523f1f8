/**
 * Reads of the catalog that may be asked of what another cluster shares, by the name of its peering: the same read, of that
 * cluster's catalog, by other rights. Source: `PeerName` in Consul's agent/consul/catalog_endpoint.go and health_endpoint.go.
 */
import type { Imported } from '../../model/query.ts'
import type { Args, Method } from '../../model/rpc.ts'
import type { Authorizer } from '../acl/authorizer.ts'
import { judged } from '../acl/noting.ts'
import { catalogOf } from '../store/peering/imported.ts'
import type { MethodTable, Read } from './table.ts'

/** Lets each read of a table be asked so. */
export function alsoOfPeers<T extends Partial<MethodTable>>(table: T): T {
  const entries = Object.entries(table).map(([name, method]) => [
    name,
    method.kind === 'read' ? ofAnyCluster(method as Read<Method>) : method,
  ])
  return Object.fromEntries(entries) as T
}

function ofAnyCluster<M extends Method>(read: Read<M>): Read<M> {
  const peerOf = (args: Args<M>) => (args as Imported).PeerName
  const { run, slices } = read
  return {
    ...read,
    run(txn, args, can) {
      const peer = peerOf(args)
      return peer ? run(catalogOf(txn, peer), args, rightsToImported(can)) : run(txn, args, can)
    },
    ...(slices && {
      slices(txn, args, can) {
        const peer = peerOf(args)
        return peer ? slices(catalogOf(txn, peer), args, rightsToImported(can)) : slices(txn, args, can)
      },
    }),
  }
}

/**
 * No rule names what is in another cluster. It is seen by whoever may write a service here, as all that call others do, and
 * by whoever may see all of the like here.
 */
export function rightsToImported(can: Authorizer): Authorizer {
  if (can.all) return can
  return {
    all: false,
    ...(can.accessor !== undefined && { accessor: can.accessor }),
    ...(can.connects !== undefined && { connects: can.connects }),
    allowed(resource, access, segment) {
      if (access !== 'read' || (resource !== 'node' && resource !== 'service')) {
        return can.allowed(resource, access, segment)
      }
      return judged(can, (each) => each.allowed('service', 'write-any', '') || each.allowed(resource, 'read-all', ''))
    },
  }
}
