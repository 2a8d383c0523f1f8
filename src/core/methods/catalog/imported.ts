/**
 * Adds `PeerName` support to catalog reads: the same read runs against the catalog imported from that peer, with
 * different permission rules. Source: `PeerName` in Consul's agent/consul/catalog_endpoint.go and health_endpoint.go.
 */

import type { Imported } from '../../../model/query.ts'
import type { Args, Method } from '../../../model/rpc.ts'
import type { Authorizer } from '../../acl/authorizer.ts'
import { trackVisibility, untracked } from '../../acl/denial-tracker.ts'
import type { ReadTxn } from '../../store/engine/rows.ts'
import { catalogOf } from '../../store/peering/imported.ts'
import type { MethodTable, Read } from '../table.ts'
import { limitName } from './repetition-limits.ts'

/** Adds `PeerName` support to every read method of a table. */
export function withPeerReads<T extends Partial<MethodTable>>(table: T): T {
  const entries = Object.entries(table).map(([name, method]) => [
    name,
    method.kind === 'read' ? withPeerRead(method as Read<Method>) : method,
  ])
  return Object.fromEntries(entries) as T
}

/** `catalogOf` for a name from a request. Every key of the catalog repeats it. */
export function requestedCatalog(txn: ReadTxn, peer: string | undefined): ReadTxn {
  if (peer) limitName('Peer name', peer)
  return catalogOf(txn, peer)
}

function withPeerRead<M extends Method>(read: Read<M>): Read<M> {
  const peerOf = (args: Args<M>) => (args as Imported).PeerName
  const { run, slices } = read
  return {
    ...read,
    run(txn, args, authorizer) {
      const peer = peerOf(args)
      return peer ? run(requestedCatalog(txn, peer), args, importedAuthorizer(authorizer)) : run(txn, args, authorizer)
    },
    ...(slices && {
      slices(txn, args, authorizer) {
        const peer = peerOf(args)
        return peer
          ? slices(requestedCatalog(txn, peer), args, importedAuthorizer(authorizer))
          : slices(txn, args, authorizer)
      },
    }),
  }
}

/**
 * ACL rules cannot name imported nodes or services. Reading them requires write access to any local service (which
 * every mesh service has), or read access to all local nodes or services respectively.
 */
export function importedAuthorizer(authorizer: Authorizer): Authorizer {
  if (authorizer.all) return authorizer
  return {
    all: false,
    ...(authorizer.accessor !== undefined && { accessor: authorizer.accessor }),
    ...(authorizer.intentionDefaultAllow !== undefined && { intentionDefaultAllow: authorizer.intentionDefaultAllow }),
    allowed(resource, access, segment) {
      if (resource !== 'node' && resource !== 'service') return authorizer.allowed(resource, access, segment)
      const mayRead = (each: Authorizer) =>
        each.allowed('service', 'write-any', '') || each.allowed(resource, 'read-all', '')
      if (access === 'read-all') return mayRead(untracked(authorizer))
      return access === 'read' ? trackVisibility(authorizer, mayRead) : authorizer.allowed(resource, access, segment)
    },
  }
}
