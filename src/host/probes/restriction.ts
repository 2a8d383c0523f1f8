/**
 * The network access of one probe whose target is not trusted (`Probe.networks`). All its connections are opened here:
 * directly, never through a proxy, to allowed addresses only, and with a limit on what they read.
 */
import { isIP } from 'node:net'
import type { Duplex } from 'node:stream'
import type { AllowedNetworks } from '../../base/net/allowed-networks.ts'
import type { Millis } from '../../base/text/units.ts'
import { withoutUrlSecrets } from '../../base/text/url-secrets.ts'
import type { ProbeResult, ProbeTls } from '../../model/catalog/check-settings.ts'
import { type DialTarget, dialAddresses, LOOPBACK, resolvedInTime, resolveHost } from '../net/dial.ts'
import { type InputBudget, LimitedInput } from '../net/limited-input.ts'
import { upgradeToTls } from '../tls/tls.ts'

/** Limits of what a probe reads on all its connections, TLS handshakes included. */
const BYTES_MAX = 256 << 10
/** Lower, since its frames can be tiny and are not counted. */
const HTTP2_BYTES_MAX = 32 << 10
const READS_MAX = 256
/** How many addresses of a name are checked, and how many of the allowed ones are tried. */
const CHECKED_MAX = 64
const TRIED_MAX = 8
/** The longest name in DNS, with its final dot. */
const NAME_LENGTH_MAX = 254

export class Restriction {
  readonly #networks: AllowedNetworks
  readonly #budget: InputBudget
  #bytesMax = BYTES_MAX
  #refusal: string | undefined
  #excess: string | undefined

  constructor(networks: AllowedNetworks) {
    this.#networks = networks
    const exceeded = () => {
      this.#excess = `response exceeded ${this.#budget.reads < 0 ? `${READS_MAX} reads` : `${this.#bytesMax} bytes`}`
      return new Error(this.#excess)
    }
    this.#budget = { bytes: BYTES_MAX, reads: READS_MAX, exceeded }
  }

  /** Resolves the host once. @returns its allowed addresses, at least one. @throws if it has none */
  async addressesOf(host: string, signal: AbortSignal): Promise<string[]> {
    if (host.length > NAME_LENGTH_MAX) throw new Error(`host name exceeds ${NAME_LENGTH_MAX} characters`)
    const isName = host !== '' && isIP(host) === 0
    const addresses = isName ? await resolvedInTime(host, resolveHost(host, signal), signal) : [host || LOOPBACK]
    const allowed = addresses.slice(0, CHECKED_MAX).filter((address) => this.#networks.allows(address))
    if (allowed.length > 0) return allowed.slice(0, TRIED_MAX)
    const subject = isName ? `${host} resolves to ${addresses[0]}, which` : addresses[0]
    this.#refusal = `${subject} is not in proconsul.external_checks.allowed_networks`
    throw new Error(this.#refusal)
  }

  /** @throws the errors of `addressesOf`, of the dial and of the TLS handshake */
  async connect({ host, port }: DialTarget, { tls, protocol, timeoutMs, signal }: ConnectOptions): Promise<Duplex> {
    const socket = await dialAddresses(await this.addressesOf(host, signal), port, timeoutMs, signal)
    const stream = new LimitedInput(socket, this.#budget)
    return tls === null ? stream : upgradeToTls(stream, { host, ...tls, protocol }, signal)
  }

  /** Call before speaking HTTP/2, whose input has a lower limit. */
  limitForHttp2(): void {
    if (this.#budget.bytes <= HTTP2_BYTES_MAX) return
    this.#bytesMax = HTTP2_BYTES_MAX
    this.#budget.bytes = HTTP2_BYTES_MAX
  }

  /** A path on this machine is in no network. @returns the error to throw */
  refuseUnixSocket(): Error {
    this.#refusal = 'a Unix socket is not in proconsul.external_checks.allowed_networks'
    return new Error(this.#refusal)
  }

  /** Reports a refusal or an exceeded limit, however the protocol's client has worded the resulting failure. */
  explain(target: string, result: ProbeResult): ProbeResult {
    if (this.#refusal !== undefined) {
      return {
        status: 'critical',
        refused: true,
        output: `Refused to check ${withoutUrlSecrets(target)}: ${this.#refusal}`,
      }
    }
    if (this.#excess === undefined || result.status === 'passing' || result.output.endsWith(this.#excess)) return result
    return { ...result, output: `${result.output} (${this.#excess})` }
  }
}

export interface ConnectOptions {
  tls: ProbeTls | null
  /** For ALPN; "" for none. */
  protocol: string | readonly string[]
  timeoutMs: Millis
  signal: AbortSignal
}
