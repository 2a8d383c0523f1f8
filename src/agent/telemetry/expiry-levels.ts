/** Rates a certificate's remaining lifetime by the thresholds of `telemetry.certificate`. */
import type { X509Certificate } from 'node:crypto'
import type { Log } from '../../base/logging/log.ts'
import type { Millis, WallMs } from '../../base/text/units.ts'
import type { CertificateSeverity } from '../../model/cluster/certificates.ts'
import type { CertificateTelemetry } from '../config/blocks/telemetry.ts'

export const DAY_MS: Millis = 86_400_000
export const EXPIRY_CHECK_MS: Millis = 3_600_000
/** Nothing is logged before this last fraction of a lifetime, so that short-lived certificates start out quiet. */
const LOGGED_FRACTION = 0.4

/** A certificate that the agent presents. */
export interface OwnCertificate {
  listener: 'RPC' | 'HTTPS' | 'gRPC'
  certificate: X509Certificate
  /** It is renewed without an operator. If the servers issue it, it has no file. */
  isRenewed: boolean
  file?: string
  /** The CA of its chain that expires before it does. */
  limitedBy?: { certificate: X509Certificate; file: string } | undefined
}

export function severityOf(remainingMs: Millis, config: CertificateTelemetry): CertificateSeverity {
  if (remainingMs < config.criticalDays * DAY_MS) return 'CRITICAL'
  return remainingMs < config.warningDays * DAY_MS ? 'WARNING' : 'INFO'
}

/** Logs that a certificate is about to expire or has expired, if so. */
export function logExpiry(
  log: Log,
  { certificate, name, advice }: { certificate: X509Certificate; name: string; advice: string },
  date: WallMs,
  config: CertificateTelemetry,
): void {
  const notAfter = Date.parse(certificate.validTo)
  const remainingMs = notAfter - date
  if (remainingMs >= (notAfter - Date.parse(certificate.validFrom)) * LOGGED_FRACTION) return
  const severity = severityOf(remainingMs, config)
  if (severity === 'INFO' && remainingMs >= config.infoDays * DAY_MS) return
  const level = ({ CRITICAL: 'error', WARNING: 'warn', INFO: 'info' } as const)[severity]
  const state = remainingMs < 0 ? 'has expired' : 'will expire soon'
  log[level](`${name} ${state}: ${advice}`, { expiration: new Date(notAfter).toISOString(), severity })
}
