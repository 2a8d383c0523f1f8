/**
 * Keeps a client agent's server-issued certificate current: renews it before it expires and after a root rotation. An
 * expired certificate can no longer authenticate RPCs, so the agent then bootstraps again. Source: Consul's
 * agent/auto-config/run.go.
 */

import { messageOf } from '../../../base/message-of.ts'
import type { Millis } from '../../../base/text/units.ts'
import { type BackoffPolicy, backoffMs } from '../../../base/time/backoff.ts'
import { POLICIES } from '../../../core/live/policies.ts'
import type { Host } from '../../../host/host.ts'
import { sleep, untilAborted } from '../../../host/sleep.ts'
import type { IssuedCert } from '../../../model/mesh/connect-ca.ts'
import { msOf } from '../../../model/time.ts'
import type { LeafRequest } from '../../../serve/backend.ts'
import type { AgentTokens } from '../../acl/tokens.ts'
import type { RuntimeConfig } from '../../config/runtime.ts'
import { watchQuery } from '../../dispatch/live/watch.ts'
import type { LeafCerts } from '../../mesh/leaf-certs.ts'
import type { AgentTls } from '../../network/tls/tls.ts'
import type { AgentCache } from '../../reads/cache.ts'
import type { Bootstrap } from './bootstrap.ts'
import { CertificateReplacement, type ReplacementDeps } from './replacement.ts'
import type { AgentCertificate } from './stored-certificate.ts'

/** Grace period after expiry, for clock skew and for a renewal that is about to complete. */
const LEEWAY_MS: Millis = 10_000
const SERVERS_POLL_MS: Millis = 1_000
const BACKOFF: BackoffPolicy = { firstMs: 1_000, maxMs: 60_000 }

export interface RenewalDeps extends Pick<ReplacementDeps, 'ping'> {
  config: Pick<RuntimeConfig, 'datacenter' | 'nodeName' | 'autoConfig'>
  host: Pick<Host, 'now' | 'date' | 'wake' | 'log' | 'wallSteps' | 'random'>
  tls: Pick<AgentTls, 'onRejected'>
  leaves: Pick<LeafCerts, 'get' | 'put'>
  cache: Pick<AgentCache, 'get'>
  tokens: Pick<AgentTokens, 'forAgent' | 'onChange'>
  bootstrap: Pick<Bootstrap, 'rebootstrap' | 'renewed' | 'offer' | 'isProvisional'>
  initial: AgentCertificate
  /** The servers known through gossip, as `host:port`. */
  servers(): string[]
  /** Called when the agent has a valid certificate again. */
  onReconnect(): void
}

export function startCertificateRenewal(deps: RenewalDeps): { stop(): void } {
  const { config, host, leaves, cache, tokens, bootstrap, servers } = deps
  const log = host.log.named('auto_config')
  const stopped = new AbortController()
  let current = deps.initial
  /** Ends the pending sleeps and the wait for a certificate. */
  let waits = new AbortController()
  const cancelWaits = () => {
    waits.abort()
    waits = new AbortController()
  }
  /** The token for which the cache of leaf certificates has the current one. */
  let token: string | undefined
  const replacement = new CertificateReplacement({ ...deps, onReplaced, signal: stopped.signal, log }, current)
  deps.tls.onRejected(() => replacement.onRejected())

  function onReplaced(certificate = current): void {
    current = certificate
    token = undefined
    replacement.update(current)
    cancelWaits()
    deps.onReconnect()
  }

  async function changed(next: Partial<AgentCertificate>): Promise<void> {
    current = { ...current, ...next }
    replacement.update(current)
    // Roots without its issuer are not saved, so that a restart still shows where the certificate is from.
    if (next.issued !== undefined || !replacement.isIssuerGone) await bootstrap.renewed(current)
  }

  /** Waits until gossip has found a server, which happens soon after startup. */
  async function waitForServers(): Promise<void> {
    while (servers().length === 0 && !stopped.signal.aborted) await sleep(host, SERVERS_POLL_MS, waits.signal)
  }

  const rootsWatch = watchQuery(host, POLICIES.background, {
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
    const { signal } = waits
    try {
      return (await untilAborted(leaves.get(leafRequest(token, current.issued.ModifyIndex), signal), signal)).issued
    } catch (error) {
      if (signal.aborted) return undefined
      throw error
    }
  }

  async function renewLoop(): Promise<void> {
    await waitForServers()
    for (let failures = 0; !stopped.signal.aborted;) {
      try {
        if (token !== tokens.forAgent()) {
          token = tokens.forAgent()
          // Seed the cache for the new token: the certificate belongs to the agent, whichever token requested it.
          await leaves.put(leafRequest(token, 0), current.issued)
        }
        const issued = await next(tokens.forAgent())
        failures = 0
        if (issued === undefined || issued.CertPEM === current.issued.CertPEM) continue
        log.debug('leaf certificate watch fired - updating TLS certificate')
        await changed({ issued })
      } catch (error) {
        if (stopped.signal.aborted) return
        failures += 1
        log.warn('failed to renew the agent certificate, will retry', { error: messageOf(error) })
        const hasExpired = host.date() > msOf(current.issued.ValidBefore) + LEEWAY_MS
        if (hasExpired) log.warn("agent's client certificate has expired")
        if (!(hasExpired && (await rebootstrap()))) await sleep(host, backoffMs(BACKOFF, failures), waits.signal)
        token = undefined
      }
    }
  }

  /** @returns whether the agent has a new certificate */
  async function rebootstrap(): Promise<boolean> {
    try {
      await onReplaced(await bootstrap.rebootstrap(servers(), stopped.signal))
      return true
    } catch (error) {
      if (!stopped.signal.aborted) log.warn('failed to replace the agent certificate', { error: messageOf(error) })
      return false
    }
  }

  tokens.onChange(cancelWaits)
  void renewLoop()
  if (bootstrap.isProvisional) void rebootstrap().then((isNew) => isNew && log.info('replaced the stored certificate'))
  return {
    stop() {
      stopped.abort()
      cancelWaits()
      rootsWatch.stop()
    },
  }
}
