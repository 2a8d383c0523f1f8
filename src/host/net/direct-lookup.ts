/** Resolves a name by asking the system's name servers directly, as Go does. Uses sockets, and no thread. */
import { Resolver } from 'node:dns/promises'
import { codeOf } from '../../base/errno.ts'
import type { ResolverSettings } from './resolver-files.ts'

const NO_SUCH_NAME = new Set<unknown>(['ENOTFOUND', 'ENODATA', 'EBADNAME'])
/** The name server has responded, so the next search domain is worth trying. */
const SERVER_FAILURE = new Set<unknown>(['ESERVFAIL', 'EREFUSED'])

/**
 * @param servers replace those of the system
 * @throws ENOTFOUND or EAI_AGAIN, as `getaddrinfo` does
 */
export async function lookUpDirectly(
  name: string,
  settings: ResolverSettings,
  signal: AbortSignal,
  servers?: string[],
): Promise<string[]> {
  const resolver = new Resolver({ timeout: settings.timeoutMs, tries: settings.attempts })
  if (servers !== undefined) resolver.setServers(servers)
  signal.addEventListener('abort', () => resolver.cancel())
  let code = 'ENOTFOUND'
  for (const candidate of candidatesOf(name, settings)) {
    const results = await Promise.allSettled([resolver.resolve4(candidate), resolver.resolve6(candidate)])
    const addresses = results.flatMap((result) => (result.status === 'fulfilled' ? result.value : []))
    if (addresses.length > 0) return addresses
    const failures = results
      .flatMap((result) => (result.status === 'rejected' ? [codeOf(result.reason)] : []))
      .filter((failure) => !NO_SUCH_NAME.has(failure))
    if (failures.length > 0) code = 'EAI_AGAIN'
    if (signal.aborted || !failures.every((failure) => SERVER_FAILURE.has(failure))) break
  }
  throw Object.assign(new Error(`getaddrinfo ${code} ${name}`), { code })
}

function candidatesOf(name: string, { search, ndots }: ResolverSettings): string[] {
  if (name.endsWith('.')) return [name]
  const qualified = search.map((domain) => `${name}.${domain}`)
  return name.split('.').length > ndots ? [name, ...qualified] : [...qualified, name]
}
