/**
 * Resolves host names so that no lookup waits for an unrelated one.
 *
 * The system resolver decides where it can, since only it knows all sources of names. But it blocks one of libuv's
 * threads per lookup, and a silent name server holds that thread for ten seconds or more. A lookup that gets no thread
 * is therefore answered from the hosts file, or else by asking the name servers directly. More threads would only raise
 * the number of silent names that it takes, and the pool also serves the disk, crypto and zlib.
 */
import { lookup } from 'node:dns/promises'
import { codeOf } from '../../base/errno.ts'
import type { Millis } from '../../base/text/units.ts'
import { lazyModule } from '../process/descriptors.ts'
import { hostsKey, type ResolverSettings, readResolverSettings } from './resolver-files.ts'

/** libuv gives lookups half of its four threads. Further ones wait here, where they can be withdrawn. */
const THREADS = 2
/** After this time, the system resolver counts as stalled rather than busy. */
const STALL_MS: Millis = 100

export interface ResolverSources {
  system(name: string): Promise<string[]>
  direct(name: string, settings: ResolverSettings, signal: AbortSignal): Promise<string[]>
  settings(): ResolverSettings
}

interface Lookup {
  result: Promise<string[]>
  /** Those whose signal has not been aborted. */
  callers: number
  /** Ends the lookup, unless it already has a thread. */
  withdraw(): void
}

/**
 * @returns a function that gives a name's addresses, and rejects with ENOTFOUND or EAI_AGAIN. A lookup is withdrawn
 *   when the signals of all its callers are aborted, so that abandoned lookups do not pile up behind stalled ones.
 */
export function makeResolver(sources: ResolverSources): (name: string, signal?: AbortSignal) => Promise<string[]> {
  /** Concurrent lookups of one name share their result. */
  const pending = new Map<string, Lookup>()
  const waiting = new Set<() => void>()
  let running = 0

  function startWaiting(): void {
    for (const start of waiting) {
      if (running >= THREADS) return
      waiting.delete(start)
      start()
    }
  }

  function listed(name: string, hasDnsFailed = false): string[] | undefined {
    const { hosts, hostsOrder } = sources.settings()
    const applies = hostsOrder === 'before-dns' || (hostsOrder === 'after-dns' && hasDnsFailed)
    return applies ? hosts.get(hostsKey(name))?.slice() : undefined
  }

  function begin(name: string): Lookup {
    const { promise, resolve: succeed, reject } = Promise.withResolvers<string[]>()
    let direct: AbortController | undefined

    /** Unlike Go, glibc misses an entry of the hosts file that differs from the name by a final dot. */
    function fail(error: unknown): void {
      const addresses = listed(name, true)
      if (addresses === undefined) reject(error)
      else succeed(addresses)
    }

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
      if (addresses !== undefined) return succeed(addresses)
      const settings = sources.settings()
      // The system may just be slow for this name, and know better: a VPN, for example, has its own name servers.
      if (!waiting.has(askSystem) && !settings.isComplete(name)) return
      direct = new AbortController()
      sources.direct(name, settings, direct.signal).then(succeed, (error: unknown) => {
        // A name that DNS lacks may be in a source that only the system has.
        const isFinal = settings.isComplete(name) || codeOf(error) !== 'ENOTFOUND' || listed(name, true) !== undefined
        if (isFinal && waiting.has(askSystem)) fail(error)
      })
    }

    const timer = setTimeout(bypassSystem, STALL_MS)
    waiting.add(askSystem)
    startWaiting()
    const result = promise.finally(() => {
      pending.delete(name)
      clearTimeout(timer)
      waiting.delete(askSystem)
      direct?.abort()
    })
    const withdraw = () => {
      if (waiting.has(askSystem)) fail(Object.assign(new Error(`getaddrinfo EAI_AGAIN ${name}`), { code: 'EAI_AGAIN' }))
    }
    return { result, callers: 0, withdraw }
  }

  return async (name, signal) => {
    const known = running >= THREADS && !pending.has(name) ? listed(name) : undefined
    if (known !== undefined) return known
    const shared = pending.get(name) ?? begin(name)
    pending.set(name, shared)
    shared.callers += 1
    const leave = () => {
      if (--shared.callers === 0) shared.withdraw()
    }
    signal?.addEventListener('abort', leave, { once: true })
    if (signal?.aborted) leave()
    try {
      return await shared.result
    } finally {
      signal?.removeEventListener('abort', leave)
    }
  }
}

/** Loaded lazily, since it brings the DNS codec. */
const loadDirect = lazyModule(() => import('./direct-lookup.ts'))

/** The system resolver has no call for SRV records, so its settings are read anew and applied here. */
export async function resolveSrv(name: string, signal: AbortSignal): Promise<{ name: string; port: number }[]> {
  return (await loadDirect()).lookUpSrv(name, readResolverSettings(), signal)
}

export const resolveName = makeResolver({
  system: async (name) => (await lookup(name, { all: true, order: 'verbatim' })).map(({ address }) => address),
  direct: async (...args) => (await loadDirect()).lookUpDirectly(...args),
  settings: readResolverSettings,
})
