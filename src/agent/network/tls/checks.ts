/**
 * Implements `enable_agent_tls_for_checks`: TLS checks present the agent's certificate and trust the agent's CAs.
 * Source: Consul's tlsutil/config.go (OutgoingTLSConfigForCheck).
 */
import type { Host } from '../../../host/host.ts'
import type { Probe, ProbeTls } from '../../../model/catalog/check-settings.ts'
import type { TlsConfig } from '../../config/blocks/tls.ts'
import type { OnReload } from '../../config/reload.ts'
import type { AgentTls } from './tls.ts'

/** @returns a host whose probes use the agent's TLS settings while the option is enabled */
export function checksHost(
  host: Host,
  initial: Pick<TlsConfig, 'forChecks'>,
  agent: Pick<AgentTls, 'credentials'>,
  onReload: OnReload,
): Host {
  let current = initial
  onReload(({ tls }) => {
    current = tls
  })

  function withAgentTls(probe: Probe): Probe {
    const { forChecks } = current
    if (forChecks === undefined || !('tls' in probe) || probe.tls === null) return probe
    const serverName = probe.tls.serverName || forChecks.serverName
    const tls: ProbeTls = { ...probe.tls, serverName, credentials: agent.credentials() }
    return { ...probe, tls }
  }

  return { ...host, probe: (probe, signal) => host.probe(withAgentTls(probe), signal) }
}
