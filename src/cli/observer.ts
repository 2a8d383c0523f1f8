/**
 * Watches all requests of a command, to tell the user what its own output cannot: that ACLs have shortened a result,
 * that the agent is frozen, or what to do about a failed connection. It writes only to stderr.
 */

import type { Consul } from '../api/index.ts'
import type { ApiRequest, ApiResponse, Transport } from '../api/transport/client.ts'
import type { Io } from './command.ts'
import type { SuspectRead } from './filtered.ts'
import { connectionHint, SILENT_AGENT_HINT } from './remedies.ts'

export interface Observer {
  intercept(transport: Transport): Transport
  hasWritten(): boolean
  /** Warns, at most once, if a result so far was filtered. */
  reportFiltered(consul: Consul, onlyService?: string): Promise<void>
  /** For an empty result. @returns whether ACLs are, or may be, the reason, which it has then printed as an error */
  reportHidden(consul: Consul, onlyService?: string): Promise<boolean>
  /** Names the remedy if the last request received no response. */
  reportFailure(): void
}

/** After this time without a response the agent is probed, and the probe gets the same time. */
export const SILENCE_MS = 3000
/** Commands read few different lists, but may read many pages or names. */
const SUSPECTS_MAX = 8
/** It is the same as no token. model/acl/acl.ts has it too, but would slow the start of every command. */
const ANONYMOUS_SECRET = 'anonymous'
/** A POST that only asks what the token may do. */
const AUTHORIZE_PATH = '/v1/internal/acl/authorize'

export function makeObserver(io: Pick<Io, 'err'>): Observer {
  /** By path. */
  const suspects = new Map<string, SuspectRead>()
  let hasWarned = false
  let hasWritten = false
  let hasProbed = false
  let failure: unknown

  function note({ method, url, headers }: ApiRequest, response: ApiResponse): void {
    if (method !== 'GET' || (response.status !== 200 && response.status !== 404)) return
    // A count only precedes the read of a tree, and is flagged even if no key is hidden.
    if (/[?&]count=/.test(url)) return
    const hasToken = (headers['X-Consul-Token'] ?? ANONYMOUS_SECRET) !== ANONYMOUS_SECRET
    const isFlagged = response.header('X-Consul-Results-Filtered-By-ACLs') === 'true'
    if (!isFlagged && (hasToken || response.header('X-Consul-Default-ACL-Policy') !== 'deny')) return
    const path = url.split('?', 1)[0]!
    if (!suspects.get(path)?.isFlagged) {
      if (suspects.size < SUSPECTS_MAX || suspects.has(path)) suspects.set(path, { url, isFlagged, hasToken })
    }
  }

  /** A slow request proves nothing, but a running agent responds to `GET /` at once, without a token or a leader. */
  function probe(transport: Transport, { url }: ApiRequest): AbortController | undefined {
    if (hasProbed) return undefined
    hasProbed = true
    const probing = new AbortController()
    const timer = setTimeout(() => io.err(SILENT_AGENT_HINT), SILENCE_MS).unref()
    const responded = () => clearTimeout(timer)
    const root = url.slice(0, url.indexOf('/v1/') + 1)
    transport({ method: 'GET', url: root, headers: {}, signal: probing.signal }).then(responded, responded)
    return probing
  }

  return {
    intercept: (transport) => async (request) => {
      hasWritten ||= request.method !== 'GET' && !request.url.includes(AUTHORIZE_PATH)
      let probing: AbortController | undefined
      const onSilence = () => {
        probing = probe(transport, request)
      }
      const blocks = /[?&](?:index|hash)=/.test(request.url)
      const timer = blocks ? undefined : setTimeout(onSilence, SILENCE_MS).unref()
      try {
        const response = await transport(request)
        failure = undefined
        note(request, response)
        return response
      } catch (error) {
        failure = error
        throw error
      } finally {
        clearTimeout(timer)
        probing?.abort()
      }
    },

    hasWritten: () => hasWritten,

    async reportHidden(consul, onlyService) {
      if (suspects.size === 0) return false
      const { hiddenError } = await import('./filtered.ts')
      for (const read of [...suspects.values()]) {
        const error = await hiddenError(consul, read, onlyService)
        if (error === undefined) continue
        hasWarned = true
        io.err(error)
        return true
      }
      return false
    },

    async reportFiltered(consul, onlyService) {
      if (hasWarned || suspects.size === 0) return
      const reads = [...suspects.values()]
      suspects.clear()
      const { filteredWarning } = await import('./filtered.ts')
      for (const read of reads) {
        const warning = await filteredWarning(consul, read, onlyService)
        if (warning === undefined) continue
        hasWarned = true
        return io.err(warning)
      }
    },

    reportFailure() {
      const hint = connectionHint(failure)
      if (hint !== undefined) io.err(hint)
    },
  }
}
