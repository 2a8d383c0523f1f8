/**
 * Certificates of services, as proxies ask this agent for them, and its own where it has that from the servers: each is signed
 * once, kept, and replaced in time before it ends, or soon after the mesh has another root. Source: Consul's agent/leafcert.
 */
import type { Instant, Millis, WallMs } from '../base/units.ts'
import { NANOS_PER_MS } from '../base/units.ts'
import { type MeshId, meshIdText } from '../core/mesh/ids.ts'
import type { Host } from '../host/host.ts'
import type { AlternativeName } from '../host/x509/certificate.ts'
import type { Certifier } from '../host/x509/certifier.ts'
import type { IndexedCaRoots, IssuedCert } from '../model/connect-ca.ts'
import { ConsulError } from '../model/errors.ts'
import type { Caller, Gone } from '../model/rpc.ts'
import type { LeafWish } from '../serve/backend.ts'
import type { AgentCache } from './cache.ts'

/** A new root has all certificates of a cluster replaced: within this time, so that servers are not overrun. */
const SPREAD_MS: Millis = 30_000
/** Replaced at some moment between these parts of its life. */
const RENEWED_FROM = 0.6
const RENEWED_BY = 0.9
/** What nobody has asked for so long is forgotten. */
const IDLE_MS_MAX: Millis = 72 * 3_600_000
const WAIT_MS: Millis = 600_000
/** Past this the one that was asked for longest ago goes. */
const ENTRIES_MAX = 10_000
const LIMITED = 'Rate limit reached, try again later'

interface Entry {
  issued: IssuedCert | undefined
  /** Of the authority that has signed it. */
  signerId: string
  renewAt: WallMs
  /** Since the mesh has had another root. */
  rotateAt: WallMs | undefined
  askedAt: Instant
  renewing: Promise<void> | undefined
}

export interface Leaves {
  /** Waits for a later one than `MinQueryIndex` says, for as long as the wish allows. */
  get(wish: LeafWish, gone?: Gone): Promise<{ issued: IssuedCert; hit: boolean }>
  /** One that has come by another way, with its key: it is what this wish is answered with, until it is replaced. */
  put(wish: LeafWish, issued: IssuedCert): Promise<void>
  stop(): void
}

export interface LeavesParts {
  datacenter: string
  host: Pick<Host, 'now' | 'date' | 'wake' | 'random'>
  caller: Pick<Caller, 'call'>
  cache: Pick<AgentCache, 'get'>
  certifier: Certifier
}

export function makeLeaves({ datacenter, host, caller, cache, certifier }: LeavesParts): Leaves {
  const entries = new Map<string, Entry>()
  const ended = new AbortController()

  function touch(wish: LeafWish): Entry {
    const key = JSON.stringify([wish.service, wish.agent, wish.names, wish.token])
    const entry = entries.get(key) ?? {
      issued: undefined,
      signerId: '',
      renewAt: 0,
      rotateAt: undefined,
      askedAt: 0,
      renewing: undefined,
    }
    const now = host.now()
    entries.delete(key)
    for (const [oldest, { askedAt }] of entries) {
      if (entries.size < ENTRIES_MAX && now - askedAt < IDLE_MS_MAX) break
      entries.delete(oldest)
    }
    entries.set(key, entry)
    entry.askedAt = now
    return entry
  }

  async function roots(after = 0, waitMs = WAIT_MS, signal?: Gone): Promise<IndexedCaRoots> {
    const blocking = { MinQueryIndex: after, MaxQueryTime: waitMs * NANOS_PER_MS }
    const { reply } = await cache.get('ConnectCA.Roots', { Datacenter: datacenter, ...blocking }, { signal })
    return reply
  }

  function renew(entry: Entry, wish: LeafWish): Promise<void> {
    entry.renewing ??= issue(entry, wish).finally(() => {
      entry.renewing = undefined
    })
    return entry.renewing
  }

  async function hold(entry: Entry, issued: IssuedCert): Promise<void> {
    const { signerId, notBefore, notAfter } = await certifier.make('factsOf', issued.CertPEM)
    entry.issued = issued
    entry.signerId = signerId
    entry.rotateAt = undefined
    entry.renewAt =
      notBefore + (notAfter - notBefore) * (RENEWED_FROM + (RENEWED_BY - RENEWED_FROM) * host.random.float())
  }

  async function issue(entry: Entry, wish: LeafWish): Promise<void> {
    const { TrustDomain: domain } = await roots()
    const at = { host: domain, partition: 'default', datacenter }
    const id: MeshId =
      wish.agent === undefined
        ? { kind: 'service', ...at, namespace: 'default', service: wish.service }
        : { kind: 'agent', ...at, agent: wish.agent }
    const names: AlternativeName[] = [...wish.names, { type: 'url', value: meshIdText(id) }]
    const asked = await certifier.make('request', { names, authority: false, keyType: 'ec', keyBits: 256 })
    try {
      const signed = await caller.call('ConnectCA.Sign', {
        Datacenter: datacenter,
        CSR: asked.request,
        Token: wish.token,
      })
      await hold(entry, { ...signed, PrivateKeyPEM: asked.privateKey })
    } catch (error) {
      const keeps = entry.issued !== undefined && error instanceof ConsulError && error.message.includes(LIMITED)
      if (!keeps) throw error
      entry.renewAt = host.date() + SPREAD_MS * host.random.float()
      entry.rotateAt = entry.renewAt
    }
  }

  /** @param isAwaited somebody has one, and wants to hear of the next: after a change of roots not all need it at once */
  function dueAt(entry: Entry, { Roots }: IndexedCaRoots, isAwaited: boolean): WallMs {
    const isCurrent = Roots?.some(({ Active, SigningKeyID }) => Active && SigningKeyID === entry.signerId)
    if (isCurrent) return entry.renewAt
    if (!isAwaited) return 0
    entry.rotateAt ??= host.date() + SPREAD_MS * host.random.float()
    return Math.min(entry.renewAt, entry.rotateAt)
  }

  /** @returns when the time is up, or the signal says that nobody waits */
  function sleep(ms: Millis, signal: Gone): Promise<void> {
    return new Promise((done) => {
      const end = () => {
        cancel()
        signal.removeEventListener('abort', end)
        done()
      }
      const cancel = host.wake(host.now() + ms, end)
      signal.addEventListener('abort', end)
      if (signal.aborted) end()
    })
  }

  /** Until the time is up, the caller has gone, or the mesh has other roots than these. */
  async function newsOf(known: IndexedCaRoots, ms: Millis, gone: Gone | undefined): Promise<void> {
    if (gone?.aborted) return
    const over = new AbortController()
    const end = () => over.abort()
    for (const signal of [ended.signal, gone]) signal?.addEventListener('abort', end)
    const change = roots(known.Index, ms, over.signal).catch(() => sleep(ms, over.signal))
    await Promise.race([change, sleep(ms, over.signal)])
    for (const signal of [ended.signal, gone]) signal?.removeEventListener('abort', end)
    over.abort()
  }

  return {
    async get(wish, gone) {
      const entry = touch(wish)
      const until = host.now() + (wish.waitMs || WAIT_MS)
      const before = entry.issued
      if (before === undefined) await renew(entry, wish)
      for (;;) {
        if (ended.signal.aborted || gone?.aborted) throw new ConsulError('shutting-down')
        const known = await roots()
        const due = dueAt(entry, known, wish.index > 0)
        if (due <= host.date()) await renew(entry, wish)
        const issued = entry.issued!
        const left = until - host.now()
        if (issued.ModifyIndex > wish.index || left <= 0) return { issued, hit: issued === before && wish.index > 0 }
        await newsOf(known, Math.min(left, Math.max(0, due - host.date())), gone)
      }
    },

    put: (wish, issued) => hold(touch(wish), issued),

    stop() {
      ended.abort()
      entries.clear()
    },
  }
}
