/**
 * Reports the upcoming expiry of the agent's certificate with an hourly log warning and a metric. Source: Consul's
 * agent/metrics.go and agent/consul/leader_metrics.go (expiresSoon).
 */
import { X509Certificate } from 'node:crypto'
import type { Log } from '../../base/log.ts'
import type { Millis } from '../../base/units.ts'
import type { Cancel, Host } from '../../host/host.ts'

const CHECK_INTERVAL_MS: Millis = 3_600_000
const DAY_MS: Millis = 86_400_000
/** Warnings start this long before expiry, or in the last `WARN_FRACTION` of a shorter lifetime. */
const WARN_BEFORE_MS: Millis = 28 * DAY_MS
const WARN_FRACTION = 0.4

export interface ExpiryMonitor {
  /**
   * @param cert the current certificate as PEM; "" for none
   * @param renewed the agent renews it automatically, so it warns only after expiry
   */
  watch(cert: string, renewed?: boolean): void
  stop(): void
}

export function watchExpiry(host: Pick<Host, 'now' | 'date' | 'wake' | 'metrics'>, log: Log): ExpiryMonitor {
  let certificate: X509Certificate | undefined
  let isRenewed = false
  let cancel: Cancel = () => {}
  const remainingMs = () => (certificate?.validToDate.getTime() ?? Number.NaN) - host.date()
  host.metrics.gauge('agent.tls.cert.expiry', () => Math.floor(remainingMs() / 1000))

  function check(): void {
    cancel()
    if (certificate === undefined) return
    const { validFromDate, validToDate } = certificate
    const lifeMs = validToDate.getTime() - validFromDate.getTime()
    if (remainingMs() < (isRenewed ? 0 : Math.min(WARN_BEFORE_MS, lifeMs * WARN_FRACTION))) {
      const state = remainingMs() < 0 ? 'has expired' : 'will expire soon'
      log.warn(`agent TLS certificate ${state}: renew it, and reload`, { expiration: validToDate.toISOString() })
    }
    cancel = host.wake(host.now() + CHECK_INTERVAL_MS, check)
  }

  return {
    watch(cert, renewed = false) {
      isRenewed = renewed
      certificate = cert === '' ? undefined : new X509Certificate(cert)
      check()
    },
    stop: () => cancel(),
  }
}
