/** Expands a list of join addresses. The code for lookups is loaded with the first one. */
import { messageOf } from '../../../base/message-of.ts'
import type { Host } from '../../../host/host.ts'
import { isDiscovery } from '../../config/blocks/auto-join.ts'
import { redactAddress } from '../../config/input/secrets.ts'
import type { DiscoverHost } from './provider.ts'

export interface DiscoverDeps {
  host: DiscoverHost & Pick<Host, 'log'>
  /** Who uses the addresses, for the log. */
  cluster: string
  signal: AbortSignal
}

/**
 * Yields the plain addresses, then the results of each lookup as it completes, so that a slow or failing source hides
 * no other. Batches are not empty, and repeat no address. Failures are logged. Leaving the loop cancels the lookups.
 */
export async function* discover(addresses: readonly string[], deps: DiscoverDeps): AsyncGenerator<string[]> {
  const left = new AbortController()
  const signal = AbortSignal.any([deps.signal, left.signal])
  const pending = new Map<string, Promise<[source: string, found: string[]]>>()
  for (const source of new Set(addresses.filter(isDiscovery))) {
    pending.set(
      source,
      lookUpAndLog(source, { ...deps, signal }).then((found) => [source, found]),
    )
  }
  const seen = new Set<string>()
  try {
    let batch = addresses.filter((address) => !isDiscovery(address))
    while (!signal.aborted) {
      const fresh = batch.filter((address) => !seen.has(address) && seen.add(address))
      if (fresh.length > 0) yield fresh
      if (pending.size === 0) return
      const [source, found] = await Promise.race(pending.values())
      pending.delete(source)
      batch = found
    }
  } finally {
    left.abort()
  }
}

async function lookUpAndLog(source: string, { host, cluster, signal }: DiscoverDeps): Promise<string[]> {
  try {
    const { lookUp } = await import('./lookup.ts')
    const found = await lookUp(source, { host, log: host.log, env: process.env, signal })
    host.log.info('Discovered servers', { cluster, servers: found.join(' ') })
    return found
  } catch (error) {
    if (signal.aborted) return []
    host.log.error('Cannot discover address', { cluster, address: redactAddress(source), error: messageOf(error) })
    return []
  }
}
