/**
 * Keeps a client agent's server-issued certificate current: renews it before it expires and after a root rotation. An
 * expired certificate can no longer authenticate RPCs, so the agent then bootstraps again. Source: Consul's
 * agent/auto-config/run.go.
 */
import { messageOf } from '../../base/message-of.ts'
import type { Millis } from '../../base/units.ts'
import type { Host } from '../../host/host.ts'
import type { IssuedCert } from '../../model/mesh/connect-ca.ts'
import { msOf } from '../../model/time.ts'
import type { LeafRequest } from '../../serve/backend.ts'
import type { AgentTokens } from '../acl/tokens.ts'
import type { AgentCache } from '../cache.ts'
import type { RuntimeConfig } from '../config/runtime.ts'
import type { LeafCerts } from '../leaf-certs.ts'
import { watchBlocking } from '../rpc/blocking-watch.ts'
import type { AgentCertificate, Bootstrap } from './bootstrap.ts'

/** Grace period after expiry, for clock skew and for a renewal that is about to complete. */
const LEEWAY_MS: Millis = 10_000
const BACKOFF_MS: Millis = 1_000
const BACKOFF_MS_MAX: Millis = 60_000

export interface RenewalDeps {
  config: Pick<RuntimeConfig, 'datacenter' | 'nodeName' | 'autoConfig'>
  host: Pick<Host, 'now' | 'date' | 'wake' | 'log'>
  leaves: Pick<LeafCerts, 'get' | 'put'>
  cache: Pick<AgentCache, 'get'>
  tokens: Pick<AgentTokens, 'forAgent' | 'onChange'>
  bootstrap: Pick<Bootstrap, 'rebootstrap' | 'renewed'>
  initial: AgentCertificate
  /** The servers known through gossip, as `host:port`. */
  servers(): string[]
}

export function startCertificateRenewal(deps: RenewalDeps): { stop(): void } {
  const { config, host, leaves, cache, tokens, bootstrap, servers } = deps
  const log = host.log.named('auto_config')
  const stopped = new AbortController()
  let current = deps.initial
  /** Functions that interrupt the pending sleeps and waits for a certificate. */
  const waits = new Set<() => void>()
  const cancelWaits = () => {
    for (const end of waits) end()
  }

  async function changed(next: Partial<AgentCertificate>): Promise<void> {
    current = { ...current, ...next }
    await bootstrap.renewed(current)
  }

  /** Waits until gossip has found a server, which happens soon after startup. */
  async function waitForServers(): Promise<void> {
    while (servers().length === 0 && !stopped.signal.aborted) await sleep(BACKOFF_MS)
  }

  const rootsWatch = watchBlocking({
    host,
    async read(blocking, signal) {
      await waitForServers()
      const { reply } = await cache.get('ConnectCA.Roots', { Datacenter: config.datacenter, ...blocking }, { signal })
      return reply
    },
    async onReply(roots) {
      // Restoring another cluster's snapshot can change the roots without changing the index.
      if (roots.Index === current.roots.Index && roots.ActiveRootID === current.roots.ActiveRootID) return
      log.debug('roots watch fired - updating CA certificates')
      await changed({ roots })
    },
    onError: (error) => log.debug('failed to fetch the CA roots', { error: messageOf(error) }),
  })

  const leafRequest = (token: string, index: number): LeafRequest => ({
    service: '',
    agent: config.nodeName,
    names: config.autoConfig.client!.names,
    token,
    index,
    waitMs: 0,
  })

  /** Waits for a new certificate. Resolves with undefined if the agent token changes first. */
  async function next(token: string): Promise<IssuedCert | undefined> {
    const controller = new AbortController()
    let end = () => {}
    const ended = new Promise<undefined>((done) => {
      end = () => {
        controller.abort()
        done(undefined)
      }
    })
    waits.add(end)
    const renewed = leaves.get(leafRequest(token, current.issued.ModifyIndex), controller.signal)
    return Promise.race([renewed.then(({ issued }) => issued), ended]).finally(() => waits.delete(end))
  }

  async function renewLoop(): Promise<void> {
    let token: string | undefined
    await waitForServers()
    for (let backoffMs = BACKOFF_MS; !stopped.signal.aborted; ) {
      try {
        if (token !== tokens.forAgent()) {
          token = tokens.forAgent()
          // Seed the cache for the new token: the certificate belongs to the agent, whichever token requested it.
          await leaves.put(leafRequest(token, 0), current.issued)
        }
        const issued = await next(token)
        backoffMs = BACKOFF_MS
        if (issued === undefined || issued.CertPEM === current.issued.CertPEM) continue
        log.debug('leaf certificate watch fired - updating TLS certificate')
        await changed({ issued })
      } catch (error) {
        if (stopped.signal.aborted) return
        log.warn('failed to renew the agent certificate, will retry', { error: messageOf(error) })
        if (host.date() > msOf(current.issued.ValidBefore) + LEEWAY_MS) await rebootstrap().catch(() => {})
        else await sleep(backoffMs)
        token = undefined
        backoffMs = Math.min(2 * backoffMs, BACKOFF_MS_MAX)
      }
    }
  }

  async function rebootstrap(): Promise<void> {
    current = (await bootstrap.rebootstrap(servers(), stopped.signal)) ?? current
  }

  function sleep(ms: Millis): Promise<void> {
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

  tokens.onChange(cancelWaits)
  void renewLoop()
  return {
    stop() {
      stopped.abort()
      cancelWaits()
      rootsWatch.stop()
    },
  }
}
