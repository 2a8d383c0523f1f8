/** `/v1/snapshot`: saves and restores the cluster state as an archive (agent/snapshot_endpoint.go). */
import type { HttpResponse } from '../../../../host/host.ts'
import { noArchive, PREVIOUS_STATE_HEADER } from '../../../../model/cluster/snapshot.ts'
import { done, type Exchange, pushMeta } from '../../framework/exchange.ts'
import { datacenter, token } from '../../framework/options.ts'

export async function snapshot(exchange: Exchange): Promise<HttpResponse> {
  const { backend, method, params, request } = exchange
  const args = { Datacenter: datacenter(exchange), Token: token(exchange), AllowStale: params.has('stale') }
  if (method === 'PUT') {
    const { previousState } = await backend.snapshot({ ...args, Op: 'restore' }, request.chunks ?? noArchive())
    const response = done()
    if (previousState === undefined) return response
    return { ...response, headers: [...response.headers, PREVIOUS_STATE_HEADER, encodeURI(previousState)] }
  }
  const { meta, archive } = await backend.snapshot({ ...args, Op: 'save' }, noArchive())
  // The content type that Go's server detects from the first bytes.
  const headers = ['Content-Type', 'application/x-gzip', 'Vary', 'Accept-Encoding']
  pushMeta(headers, meta)
  return { status: 200, headers, body: archive }
}
