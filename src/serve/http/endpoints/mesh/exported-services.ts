/** `/v1/exported-services` and `/v1/imported-services`, as documented for Consul 1.17 and later. */

import { compileFilter, EXPORTED_SERVICE_FIELDS } from '../../../../core/filter/filter.ts'
import type { HttpResponse } from '../../../../host/host.ts'
import { kindOf } from '../../../../model/errors.ts'
import {
  exportsWildcard,
  type IndexedResolvedExports,
  resolveExports,
} from '../../../../model/peering/exported-services.ts'
import type { QueryOptions } from '../../../../model/query.ts'
import { atDepth } from '../../../../wire/json/json.ts'
import { contextOf, type Exchange, refusePartition } from '../../framework/exchange.ts'
import { listWithMeta } from '../../framework/lists.ts'
import { readFilter, readOptions } from '../../framework/options.ts'
import { permit } from '../../framework/permit.ts'
import { runSlices } from '../../framework/slicer.ts'

/** A plain list, which the Go client expects of the community edition. */
export async function importedServices(exchange: Exchange): Promise<HttpResponse> {
  refusePartition(exchange)
  const reply = await exchange.backend
    .call('Internal.ListImports', readOptions(exchange), contextOf(exchange))
    .catch(async (error: unknown) => {
      // The error names a server and tells its version, and that server has not checked the token.
      if (kindOf(error) === 'unknown-method') await permit(exchange, 'mesh', 'read')
      throw error
    })
  return listWithMeta(exchange, reply, reply.Services ?? [], (row, depth) => atDepth(JSON.stringify(row), depth))
}

export async function exportedServices(exchange: Exchange): Promise<HttpResponse> {
  refusePartition(exchange)
  const options = readOptions(exchange)
  const filter = compileFilter(readFilter(exchange).Filter, EXPORTED_SERVICE_FIELDS)
  const reply = await exchange.backend
    .call('ConfigEntry.ResolveExports', options, contextOf(exchange))
    .catch((error: unknown) => {
      if (kindOf(error) === 'unknown-method') return resolveHere(exchange, options)
      throw error
    })
  const all = (reply.Services ?? []).map(({ Service, Peers }) => ({ Service, Consumers: { Peers } }))
  const rows = filter === undefined ? all : await runSlices(exchange, filter.select(all))
  return listWithMeta(exchange, reply, rows, (row, depth) => atDepth(JSON.stringify(row), depth))
}

/**
 * For servers of Consul 1.16 or an earlier Proconsul. Only a change of the entry ends a blocking query, and the
 * wildcard stands for the services that the token may read.
 */
async function resolveHere(exchange: Exchange, options: QueryOptions): Promise<IndexedResolvedExports> {
  const { backend } = exchange
  const context = contextOf(exchange)
  await permit(exchange, 'mesh', 'read')
  const { Entries, ...meta } = await backend.call(
    'ConfigEntry.List',
    { ...options, Kind: 'exported-services' },
    context,
  )
  const entries = Entries ?? []
  const typical = { ...options, MinQueryIndex: 0, Filter: 'ServiceKind == ""' }
  const registered = exportsWildcard(entries)
    ? (await backend.call('Catalog.ListServices', typical, context)).Services
    : {}
  return { ...meta, Services: resolveExports(entries, Object.keys(registered ?? {})) }
}
