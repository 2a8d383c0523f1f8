/** Builds and caches the response of `/v1/agent/metrics/certificates`. */

import type { X509Certificate } from 'node:crypto'
import type { Instant, WallMs } from '../../base/text/units.ts'
import type { Host } from '../../host/host.ts'
import type { CertificateReport, CertificateStatus, RenewalFailure } from '../../model/cluster/certificates.ts'
import { kindOf } from '../../model/errors.ts'
import type { CaRoot, IndexedCaRoots } from '../../model/mesh/connect-ca.ts'
import type { CertificateTelemetry } from '../config/blocks/telemetry.ts'
import { caCertificates } from './ca-expiry.ts'
import { DAY_MS, type OwnCertificate, severityOf } from './expiry-levels.ts'
import type { LeafExpiry, LeafState } from './leaf-expiry.ts'

const RATINGS = {
  CRITICAL: { severity_score: 90, color: 'red' },
  WARNING: { severity_score: 50, color: 'yellow' },
  INFO: { severity_score: 10, color: 'green' },
} as const

export interface CertificateReportDeps {
  host: Pick<Host, 'now' | 'date'>
  config: CertificateTelemetry
  nodeName: string
  /** Rejects if the mesh is disabled or no server responds. */
  roots(): Promise<Pick<IndexedCaRoots, 'Roots'>>
  /** The agent's TLS certificates; a new array after each change. */
  own(): readonly OwnCertificate[]
  leaves: Pick<LeafExpiry, 'stateOf' | 'services'>
}

type Identity = Pick<CertificateStatus, 'id' | 'name' | 'type' | 'subtype' | 'path' | 'node_name' | 'limited_by'>

interface Found {
  identity: Identity
  certificate?: X509Certificate
  notAfter: WallMs
  isRenewed: boolean
  failure?: LeafState['failure']
}

/** @returns a function that resolves to undefined if certificate telemetry is disabled */
export function certificateReporter(deps: CertificateReportDeps): () => Promise<CertificateReport | undefined> {
  const { host, config } = deps
  let cached: { report: CertificateReport; until: Instant; own: readonly OwnCertificate[] } | undefined
  return async () => {
    if (!config.enabled) return undefined
    if (cached?.own === deps.own() && host.now() < cached.until) return { ...cached.report, cached: true }
    // An expired certificate may be why no server responds, so the local ones are reported anyway, but not cached.
    const roots = await deps.roots().catch((error) => (kindOf(error) === 'mesh-disabled' ? { Roots: null } : undefined))
    const cacheMs = roots === undefined ? 0 : config.cacheMs
    const date = host.date()
    const certificates = [...authorities(roots?.Roots?.find(({ Active }) => Active)), ...local(deps)]
      .filter(({ isRenewed, failure }) => !(config.excludeAutoRenewable && isRenewed && failure === undefined))
      .map((found) => statusOf(found, date, config))
    const report: CertificateReport = {
      certificates,
      summary: summaryOf(certificates),
      thresholds: { critical_days: config.criticalDays, warning_days: config.warningDays },
      cached: false,
      cache_expires_at: timeText(date + cacheMs),
    }
    cached = { report, until: host.now() + cacheMs, own: deps.own() }
    return report
  }
}

function fromCertificate(identity: Identity, certificate: X509Certificate, isRenewed: boolean): Found {
  return { identity, certificate, notAfter: Date.parse(certificate.validTo), isRenewed }
}

function authorities(active: CaRoot | undefined): Found[] {
  const found = active && caCertificates(active)
  if (found === undefined) return []
  const { root, signing } = found
  const subtype = signing === root ? 'root' : 'intermediate'
  return [
    fromCertificate({ id: 'ca-root-primary', name: 'Root CA', type: 'ca', subtype: 'root' }, root, false),
    fromCertificate(
      { id: 'ca-signing-active', name: 'Active Signing CA', type: 'ca', subtype },
      signing,
      signing !== root,
    ),
  ]
}

function local({ own, nodeName, leaves }: CertificateReportDeps): Found[] {
  const found = own().map(({ listener, certificate, isRenewed, file, limitedBy }): Found => {
    const isRpc = listener === 'RPC'
    const identity: Identity = {
      id: isRpc ? 'agent-tls' : `agent-tls-${listener.toLowerCase()}`,
      name: isRpc ? 'Agent TLS' : `Agent TLS (${listener})`,
      type: 'agent',
      subtype: 'tls',
      node_name: nodeName,
      ...(file !== undefined && { path: file }),
      ...(limitedBy && {
        limited_by: { subject: nameText(limitedBy.certificate.subject ?? ''), file: limitedBy.file },
      }),
    }
    const notAfter = Date.parse((limitedBy?.certificate ?? certificate).validTo)
    return {
      identity,
      certificate,
      notAfter,
      isRenewed,
      failure: isRpc ? leaves.stateOf(undefined)?.failure : undefined,
    }
  })
  for (const name of leaves.services().sort()) {
    const state = leaves.stateOf(name)
    const identity: Identity = { id: name, name, type: 'leaf', subtype: 'service' }
    if (state !== undefined) found.push({ identity, notAfter: state.notAfter, isRenewed: true, failure: state.failure })
  }
  return found
}

function statusOf(found: Found, date: WallMs, config: CertificateTelemetry): CertificateStatus {
  const { identity, certificate, notAfter, isRenewed, failure } = found
  const remainingMs = notAfter - date
  const severity = severityOf(remainingMs, config)
  return {
    ...identity,
    ...(certificate?.subject && { subject: nameText(certificate.subject) }),
    ...(certificate?.issuer && { issuer: nameText(certificate.issuer) }),
    not_after: timeText(notAfter),
    days_remaining: Math.floor(remainingMs / DAY_MS),
    seconds_remaining: Math.floor(remainingMs / 1000),
    severity,
    ...RATINGS[severity],
    auto_renewable: isRenewed,
    requires_manual_rotation: !isRenewed,
    ...(failure && { renewal_failure: failureOf(failure) }),
  }
}

function failureOf({ reason, count, at, rateLimits }: NonNullable<LeafState['failure']>): RenewalFailure {
  return {
    failure_reason: reason,
    failure_count: count,
    last_attempt: timeText(at),
    consecutive_rate_limits: rateLimits,
  }
}

function summaryOf(all: readonly CertificateStatus[]): CertificateReport['summary'] {
  const failing = all.filter(({ renewal_failure }) => renewal_failure !== undefined)
  return {
    total: all.length,
    by_severity: { critical: 0, warning: 0, info: 0, ...counts(all.map(({ severity }) => severity.toLowerCase())) },
    by_type: counts(all.map(({ type }) => type)),
    total_with_failures: failing.length,
    expiring_soon_with_failures: failing.filter(({ severity }) => severity !== 'INFO').length,
    failures_by_reason: counts(failing.map(({ renewal_failure }) => renewal_failure!.failure_reason)),
  }
}

function counts(keys: readonly string[]): Record<string, number> {
  const found: Record<string, number> = {}
  for (const key of keys) found[key] = (found[key] ?? 0) + 1
  return found
}

/** Node.js lists the attributes of a name one per line; RFC 4514 reverses them. */
const nameText = (name: string): string => name.split('\n').reverse().join(',')
const timeText = (date: WallMs): string => new Date(date).toISOString().replace(/\.\d+Z$/, 'Z')
