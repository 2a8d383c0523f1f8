/** API client for the agent that serves this UI. */
import { ApiError, type Consul, connect, fetchTransport, type Transport } from '../src/api/index.ts'
import { getPreference } from './session.ts'
import { API_ROOT } from './settings.ts'

/**
 * @param datacenter the datacenter of the current page
 * @param onFiltered called for each response from which ACLs removed results. The anonymous token is not told.
 */
export function agentOf(datacenter: string, onFiltered?: () => void, send: Transport = fetchTransport): Consul {
  const transport: Transport = async (request) => {
    const response = await send(request)
    if (response.header('x-consul-results-filtered-by-acls') === 'true') onFiltered?.()
    return response
  }
  return connect({ address: API_ROOT, token: getPreference('token'), datacenter, transport })
}

/** The error message to show, preferably the agent's, which names a missing permission. */
export function reasonOf(error: unknown): string {
  if (error instanceof ApiError) return error.body.trim() || `HTTP ${error.status}`
  return error instanceof Error ? error.message : String(error)
}

export function isForbidden(error: unknown): boolean {
  return error instanceof ApiError && error.status === 403
}

/** A token does not exist or has expired: the request's own, or the one that it reads. */
export function isUnknownToken(error: unknown): error is ApiError {
  return error instanceof ApiError && error.status === 403 && error.body.includes('ACL not found')
}
