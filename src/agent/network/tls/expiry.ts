/**
 * Reports the upcoming expiry of the agent's certificates, or of the CAs in their chains, with an hourly log record and
 * a metric. Source: Consul's agent/metrics.go and agent/consul/leader_metrics.go (expiresSoon).
 */
import { X509Certificate } from 'node:crypto'
import { minOf } from '../../../base/data/lists.ts'
import type { Log } from '../../../base/logging/log.ts'
import type { Cancel, Host } from '../../../host/host.ts'
import type { CertificateTelemetry } from '../../config/blocks/telemetry.ts'
import type { RuntimeConfig } from '../../config/runtime.ts'
import { EXPIRY_CHECK_MS, logExpiry, type OwnCertificate } from '../../telemetry/expiry-levels.ts'

export interface ExpiryMonitor {
  /** Watches the configured certificates of the open listeners. */
  configure(config: Pick<RuntimeConfig, 'tls' | 'ports'>): void
  /** Watches a certificate (PEM) from the servers, which replaces that for RPC. It is logged only after its expiry. */
  watchIssued(cert: string): void
  /** A new array after each change. A chain that several listeners share is listed once. */
  current(): readonly OwnCertificate[]
  stop(): void
}

const endOf = ({ certificate, limitedBy }: OwnCertificate) => limitedBy?.certificate ?? certificate

export function watchExpiry(
  host: Pick<Host, 'now' | 'date' | 'wake' | 'metrics'>,
  log: Log,
  config: CertificateTelemetry,
): ExpiryMonitor {
  let configured: OwnCertificate[] = []
  let issued: OwnCertificate | undefined
  let all: OwnCertificate[] = []
  let cancel: Cancel = () => {}
  const remainingMs = (own: OwnCertificate) => Date.parse(endOf(own).validTo) - host.date()
  host.metrics.gauge('agent.tls.cert.expiry', () =>
    all.length === 0 ? Number.NaN : Math.floor(minOf(all.map(remainingMs)) / 1000),
  )

  function update(): void {
    const used = issued ? [issued, ...configured.filter(({ listener }) => listener !== 'RPC')] : configured
    const isSame = (a: OwnCertificate, b: OwnCertificate) =>
      a.certificate.raw.equals(b.certificate.raw) && endOf(a).raw.equals(endOf(b).raw)
    all = config.enabled ? used.filter((own) => own === used.find((other) => isSame(own, other))) : []
    check()
  }

  function check(): void {
    cancel()
    if (all.length === 0) return
    for (const own of all) {
      if (own.isRenewed && remainingMs(own) >= 0) continue
      const leaf = `agent ${own.listener === 'RPC' ? 'TLS' : own.listener} certificate`
      const name = own.limitedBy ? `a CA of the ${leaf}, in ${own.limitedBy.file},` : leaf
      logExpiry(log, { certificate: endOf(own), name, advice: 'renew it, and reload' }, host.date(), config)
    }
    cancel = host.wake(host.now() + EXPIRY_CHECK_MS, check)
  }

  return {
    configure(fresh) {
      configured = configuredCertificates(fresh)
      update()
    },
    watchIssued(cert) {
      issued = { listener: 'RPC', certificate: new X509Certificate(cert), isRenewed: true }
      update()
    },
    current: () => all,
    stop: () => cancel(),
  }
}

function configuredCertificates({ tls, ports }: Pick<RuntimeConfig, 'tls' | 'ports'>): OwnCertificate[] {
  const listeners = [
    ['RPC', tls.internalRpc, true],
    ['HTTPS', tls.https, ports.https >= 0],
    ['gRPC', tls.grpc, ports.grpcTls >= 0],
  ] as const
  return listeners.flatMap(([listener, { options, source }, isOpen]) => {
    if (!isOpen || source === undefined) return []
    const { file, limitedBy: ca, isRenewed = false } = source
    const limitedBy = ca && { certificate: new X509Certificate(ca.cert), file: ca.file }
    return { listener, certificate: new X509Certificate(options.cert), isRenewed, file, limitedBy }
  })
}
