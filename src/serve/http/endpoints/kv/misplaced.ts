/**
 * Refuses Proconsul's own KV parameters on writes that do not take them. Ignored like other unknown parameters, they
 * would turn a request that was meant to be narrow or harmless into an overwrite or a delete.
 */
import { badRequest } from '../../framework/errors.ts'
import type { RpcExchange } from '../../framework/exchange.ts'

const HINTS = new Map([
  ['history', ': to remove earlier versions, use DELETE /v1/kv-history/KEY'],
  ['at', ': to restore a key, use PUT /v1/kv-restore/KEY'],
])
const READ_ONLY = ['history', 'deleted', 'page-size', 'after', 'count']
/** On `/v1/kv/`, `before` and `limit` have a meaning only with `history`, and are otherwise ignored as by Consul. */
const OWN_ROUTES = [...READ_ONLY, 'before', 'limit']

const MISPLACED = {
  kv: [...READ_ONLY, 'at', 'dry-run'],
  restore: OWN_ROUTES,
  other: [...OWN_ROUTES, 'at', 'dry-run'],
}

export function refuseMisplaced({ params }: RpcExchange, route: keyof typeof MISPLACED): void {
  const name = MISPLACED[route].find((each) => params.has(each))
  if (name !== undefined) throw badRequest(`${name} is not valid for this request${HINTS.get(name) ?? ''}`)
  if (route !== 'kv' && (params.has('dryrun') || params.has('dry_run'))) {
    throw badRequest('Unknown parameter: a restore takes dry-run, with a hyphen')
  }
}
