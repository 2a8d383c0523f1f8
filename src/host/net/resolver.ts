/**
 * Resolves host names so that no lookup waits for an unrelated one.
 *
 * The system resolver decides where it can, since only it knows all sources of names. But it blocks one of libuv's
 * threads per lookup, and a silent name server holds that thread for ten seconds or more. A lookup that gets no thread is
 * therefore answered from the hosts file, or else by asking the name servers directly. More threads would only raise the
 * number of silent names that it takes, and the pool also serves the disk, crypto and zlib.
 */
import { lookup } from 'node:dns/promises'
import { codeOf } from '../../base/errno.ts'
import type { Millis } from '../../base/units.ts'
import { lookUpDirectly } from './direct-lookup.ts'
import { type ResolverSettings, readResolverSettings } from './resolver-files.ts'

/** libuv gives lookups half of its four threads. Further ones wait here, where they can be withdrawn. */
const THREADS = 2
/** After this time, the system resolver counts as stalled rather than busy. */
const STALL_MS: Millis = 100

export interface ResolverSources {
  system(name: string): Promise<string[]>
  direct(name: string, settings: ResolverSettings, signal: AbortSignal): Promise<string[]>
  settings(): ResolverSettings
}

/** @returns a function that gives a name's addresses, and rejects with ENOTFOUND or EAI_AGAIN */
export function makeResolver(sources: ResolverSources): (name: string) => Promise<string[]> {
  /** Concurrent lookups of one name share their result. */
  const pending = new Map<string, Promise<string[]>>()
  const waiting = new Set<() => void>()
  let running = 0

  function startWaiting(): void {
    for (const start of waiting) {
      if (running >= THREADS) return
      waiting.delete(start)
      start()
    }
  }

  function listed(name: string): string[] | undefined {
    return sources.settings().hosts.get(name.toLowerCase().replace(/\.$/, ''))
  }

  async function resolve(name: string): Promise<string[]> {
    const known = running >= THREADS ? listed(name) : undefined
    if (known !== undefined) return [...known]
    const { promise, resolve: succeed, reject: fail } = Promise.withResolvers<string[]>()
    let direct: AbortController | undefined

    function askSystem(): void {
      running += 1
      sources
        .system(name)
        .then(succeed, fail)
        .finally(() => {
          running -= 1
          startWaiting()
        })
    }

    function bypassSystem(): void {
      const addresses = listed(name)
      if (addresses !== undefined) return succeed([...addresses])
      const settings = sources.settings()
      // The system may just be slow for this name, and know better: a VPN, for example, has its own name servers.
      if (!waiting.has(askSystem) && !settings.isComplete(name)) return
      direct = new AbortController()
      sources.direct(name, settings, direct.signal).then(succeed, (error: unknown) => {
        // A name that DNS lacks may be in a source that only the system has.
        const isFinal = settings.isComplete(name) || codeOf(error) !== 'ENOTFOUND'
        if (isFinal && waiting.has(askSystem)) fail(error)
      })
    }

    const timer = setTimeout(bypassSystem, STALL_MS)
    waiting.add(askSystem)
    startWaiting()
    try {
      return await promise
    } finally {
      clearTimeout(timer)
      waiting.delete(askSystem)
      direct?.abort()
    }
  }

  return (name) => {
    const result = pending.get(name) ?? resolve(name).finally(() => pending.delete(name))
    pending.set(name, result)
    return result
  }
}

export const resolveName = makeResolver({
  system: async (name) => (await lookup(name, { all: true, order: 'verbatim' })).map(({ address }) => address),
  direct: lookUpDirectly,
  settings: readResolverSettings,
})
