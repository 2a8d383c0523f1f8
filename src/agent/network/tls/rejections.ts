/**
 * Remembers the connections to servers that have recently failed over a certificate, the server's or this agent's, so
 * that the failure is not mistaken for one of the network.
 */

import { setNewest } from '../../../base/data/recent.ts'
import { joinHostPort } from '../../../base/net/host-port.ts'
import type { Instant, Millis } from '../../../base/text/units.ts'
import type { Address } from '../../../host/host.ts'
import { SERVER_CLOSED } from '../../../host/tls/alerts.ts'
import { CertificateError } from '../../../host/x509/trust-store.ts'
import type { Rejection } from '../../../model/cluster/status.ts'

/** Servers dial each other every few seconds, so an older failure has been cured. */
const RECENT_MS: Millis = 6_000
/** A server that is stopping also closes connections without a response, but not for so long. */
const UNEXPLAINED_MS: Millis = 1_500
const ADDRESSES_MAX = 64
/** A reason can contain text from the peer's certificate. */
const REASON_LENGTH_MAX = 512
const CERTIFICATE_ALERT = /^remote error: tls: .*certificate/

export class Rejections {
  #onOwn = (): void => {}
  readonly #now: () => Instant
  /** By address, oldest first. */
  readonly #failures = new Map<string, { error: Error; since: Instant; at: Instant }>()

  constructor(now: () => Instant) {
    this.#now = now
  }

  /** @param onOwn called when a server may have rejected this agent's certificate */
  listen(onOwn: () => void): void {
    this.#onOwn = onOwn
  }

  /** @param error why an outbound connection has failed */
  record(peer: Address, error: Error): void {
    const { message } = error
    if (!(error instanceof CertificateError || message === SERVER_CLOSED || CERTIFICATE_ALERT.test(message))) return
    const address = joinHostPort(peer.host, peer.port)
    const at = this.#now()
    const since = this.#recent(address)?.since ?? at
    setNewest(this.#failures, address, { error, since, at }, ADDRESSES_MAX)
    if (!(error instanceof CertificateError)) this.#onOwn()
  }

  /** @param ownError why this agent would reject its own certificate. A server that rejects it does not say why. */
  at(address: string, ownError: () => string | undefined): Rejection | undefined {
    const failure = this.#recent(address)
    if (failure === undefined) return undefined
    const { error, since, at } = failure
    if (error instanceof CertificateError) return { whose: 'peer', reason: reasonOf(error.message) }
    const message = ownError() ?? (error.message === SERVER_CLOSED ? undefined : error.message)
    if (message !== undefined) return { whose: 'own', reason: reasonOf(message) }
    return at - since < UNEXPLAINED_MS ? undefined : { whose: 'own', reason: undefined }
  }

  #recent(address: string) {
    const failure = this.#failures.get(address)
    return failure !== undefined && this.#now() - failure.at < RECENT_MS ? failure : undefined
  }
}

/** Go's text leaves open whether a certificate is too old or too new, and changes with every second. */
function reasonOf(message: string): string {
  return message
    .slice(0, REASON_LENGTH_MAX)
    .replace(/^(tls: failed to verify certificate: )?x509: /, '')
    .replace(/has expired or is not yet valid: current time \S+ is after/, 'expired at')
    .replace(/has expired or is not yet valid: current time \S+ is before/, 'is not valid before')
}
