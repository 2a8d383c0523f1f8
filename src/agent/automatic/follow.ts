/**
 * The certificate that a client agent has from the servers, from then on: renewed in time, or when the mesh has another root.
 * One that has expired all the same lets nobody in any more: then it is asked for as at the start.
 * Source: Consul's agent/auto-config/run.go.
 */
import { messageOf } from '../../base/message-of.ts'
import type { Millis } from '../../base/units.ts'
import type { Host } from '../../host/host.ts'
import type { IssuedCert } from '../../model/connect-ca.ts'
import { msOf } from '../../model/time.ts'
import type { LeafWish } from '../../serve/backend.ts'
import type { AgentTokens } from '../acl/tokens.ts'
import type { AgentCache } from '../cache.ts'
import type { RuntimeConfig } from '../config/runtime.ts'
import type { Leaves } from '../leaves.ts'
import { keepReading } from '../rpc/keep-reading.ts'
import type { Certified, Introduction } from './introduce.ts'

/** Clocks differ, and whoever renews it may be about to be done. */
const LEEWAY_MS: Millis = 10_000
const PAUSE_MS: Millis = 1_000
const PAUSE_MS_MAX: Millis = 60_000

export interface FollowParts {
  config: Pick<RuntimeConfig, 'datacenter' | 'nodeName' | 'automatic'>
  host: Pick<Host, 'now' | 'date' | 'wake' | 'log'>
  leaves: Pick<Leaves, 'get' | 'put'>
  cache: Pick<AgentCache, 'get'>
  tokens: Pick<AgentTokens, 'forAgent' | 'onChange'>
  introduction: Pick<Introduction, 'again' | 'renewed'>
  first: Certified
  /** Of the servers that gossip knows: `host:port`. */
  servers(): string[]
}

export function followCertificate(parts: FollowParts): { stop(): void } {
  const { config, host, leaves, cache, tokens, introduction, servers } = parts
  const log = host.log.named('auto_config')
  const gone = new AbortController()
  let current = parts.first
  /** What ends each wait, where it is of no use any more. */
  const waits = new Set<() => void>()
  const hurry = () => {
    for (const end of waits) end()
  }

  async function changed(next: Partial<Certified>): Promise<void> {
    current = { ...current, ...next }
    await introduction.renewed(current)
  }

  /** Gossip tells of servers soon after the start. */
  async function known(): Promise<void> {
    while (servers().length === 0 && !gone.signal.aborted) await pause(PAUSE_MS)
  }

  const reading = keepReading({
    host,
    async read(blocking, signal) {
      await known()
      const { reply } = await cache.get('ConnectCA.Roots', { Datacenter: config.datacenter, ...blocking }, { signal })
      return reply
    },
    async tell(roots) {
      // A snapshot of another cluster may bring other roots under the same index.
      if (roots.Index === current.roots.Index && roots.ActiveRootID === current.roots.ActiveRootID) return
      log.debug('roots watch fired - updating CA certificates')
      await changed({ roots })
    },
    failed: (error) => log.debug('the root certificates cannot be had', { error: messageOf(error) }),
  })

  const wishOf = (token: string, index: number): LeafWish => ({
    ...{ service: '', agent: config.nodeName, names: config.automatic.client!.names },
    ...{ token, index, waitMs: 0 },
  })

  /** Until there is another one, or another token to ask with. */
  async function next(token: string): Promise<IssuedCert | undefined> {
    const over = new AbortController()
    let end = () => {}
    const ended = new Promise<undefined>((done) => {
      end = () => {
        over.abort()
        done(undefined)
      }
    })
    waits.add(end)
    const renewed = leaves.get(wishOf(token, current.issued.ModifyIndex), over.signal)
    return Promise.race([renewed.then(({ issued }) => issued), ended]).finally(() => waits.delete(end))
  }

  async function follow(): Promise<void> {
    let token: string | undefined
    await known()
    for (let pauseMs = PAUSE_MS; !gone.signal.aborted; ) {
      try {
        if (token !== tokens.forAgent()) {
          token = tokens.forAgent()
          // It is the agent's, whoever asked for it.
          await leaves.put(wishOf(token, 0), current.issued)
        }
        const issued = await next(token)
        pauseMs = PAUSE_MS
        if (issued === undefined || issued.CertPEM === current.issued.CertPEM) continue
        log.debug('leaf certificate watch fired - updating TLS certificate')
        await changed({ issued })
      } catch (error) {
        if (gone.signal.aborted) return
        log.warn('the certificate of this agent is not renewed yet', { error: messageOf(error) })
        if (host.date() > msOf(current.issued.ValidBefore) + LEEWAY_MS) await begin().catch(() => {})
        else await pause(pauseMs)
        token = undefined
        pauseMs = Math.min(2 * pauseMs, PAUSE_MS_MAX)
      }
    }
  }

  async function begin(): Promise<void> {
    current = (await introduction.again(servers(), gone.signal)) ?? current
  }

  function pause(ms: Millis): Promise<void> {
    return new Promise((done) => {
      const end = () => {
        cancel()
        waits.delete(end)
        done()
      }
      const cancel = host.wake(host.now() + ms, end)
      waits.add(end)
    })
  }

  tokens.onChange(hurry)
  void follow()
  return {
    stop() {
      gone.abort()
      hurry()
      reading.stop()
    },
  }
}
