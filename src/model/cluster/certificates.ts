/** The response of `/v1/agent/metrics/certificates`. Source: the API documentation of Consul 2.0. */

export type CertificateSeverity = 'CRITICAL' | 'WARNING' | 'INFO'

export interface RenewalFailure {
  /** `rate_limited`, `permission_denied` or `signing_failed`. */
  failure_reason: string
  /** Consecutive failures. */
  failure_count: number
  /** RFC 3339. */
  last_attempt: string
  consecutive_rate_limits: number
}

export interface CertificateStatus {
  id: string
  name: string
  type: 'ca' | 'agent' | 'leaf'
  subtype: 'root' | 'intermediate' | 'tls' | 'service'
  subject?: string
  issuer?: string
  /** RFC 3339. */
  not_after: string
  /** Rounded down, and negative after expiry. */
  days_remaining: number
  seconds_remaining: number
  severity: CertificateSeverity
  /** 90, 50 or 10. */
  severity_score: number
  color: 'red' | 'yellow' | 'green'
  auto_renewable: boolean
  requires_manual_rotation: boolean
  /** The file of an agent's certificate. */
  path?: string
  /** Set if a CA of the certificate's chain expires first. `not_after` and the severity are then that CA's. */
  limited_by?: { subject: string; file: string }
  node_name?: string
  renewal_failure?: RenewalFailure
}

export interface CertificateReport {
  certificates: CertificateStatus[]
  summary: {
    total: number
    by_severity: Record<Lowercase<CertificateSeverity>, number>
    by_type: Record<string, number>
    total_with_failures: number
    /** Those with a renewal failure and a severity above `INFO`. */
    expiring_soon_with_failures: number
    failures_by_reason: Record<string, number>
  }
  thresholds: { critical_days: number; warning_days: number }
  /** Whether the report was computed for an earlier request. */
  cached: boolean
  /** RFC 3339. */
  cache_expires_at: string
}
