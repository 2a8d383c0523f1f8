/**
 * Replaces a client agent's certificate after a restore has removed the CA that issued it. An ordinary renewal needs a
 * connection that the servers no longer accept, and with `auto_config` a token that the restore has removed too.
 */
import type { Log } from '../../../base/logging/log.ts'
import { messageOf } from '../../../base/message-of.ts'
import { type BackoffPolicy, backoffMs } from '../../../base/time/backoff.ts'
import type { Host } from '../../../host/host.ts'
import { sleep } from '../../../host/sleep.ts'
import type { CaRoot, IndexedCaRoots } from '../../../model/mesh/connect-ca.ts'
import { msOf } from '../../../model/time.ts'
import type { Bootstrap } from './bootstrap.ts'
import type { AgentCertificate } from './stored-certificate.ts'

/** Also before the first attempt: a server that stops looks like one that rejects the certificate. */
const BACKOFF: BackoffPolicy = { firstMs: 4_000, maxMs: 30_000, jitter: 0.5 }
/** After an offer that is of no use. With `auto_config`, each offer leaves a token behind. */
const DECLINED_BACKOFF: BackoffPolicy = { firstMs: 60_000, maxMs: 3_600_000, jitter: 0.5 }

export interface ReplacementDeps {
  host: Pick<Host, 'now' | 'wake' | 'random'>
  bootstrap: Pick<Bootstrap, 'offer'>
  servers(): string[]
  /** Rejects unless a server responds on an ordinary connection. */
  ping(): Promise<unknown>
  onReplaced(certificate: AgentCertificate): void
  signal: AbortSignal
  log: Log
}

export class CertificateReplacement {
  readonly #deps: ReplacementDeps
  /** The certificate, with the roots of the time at which it was issued. */
  #held: AgentCertificate
  #roots: IndexedCaRoots
  #rejections = 0
  #isRunning = false
  #pause = new AbortController()

  constructor(deps: ReplacementDeps, initial: AgentCertificate) {
    this.#deps = deps
    this.#held = initial
    this.#roots = initial.roots
    deps.signal.addEventListener('abort', () => this.#pause.abort())
  }

  /** Call with each new certificate or list of roots. */
  update(current: AgentCertificate): void {
    if (current.issued !== this.#held.issued) this.#held = current
    if (current.roots.ActiveRootID !== this.#roots.ActiveRootID) this.#pause.abort()
    this.#roots = current.roots
    if (this.isIssuerGone) void this.#run()
  }

  /** A server has closed a connection, perhaps because of the certificate. */
  onRejected(): void {
    this.#rejections += 1
    void this.#run()
  }

  get isIssuerGone(): boolean {
    return this.#lacksIssuer(this.#roots)
  }

  #lacksIssuer({ Roots }: IndexedCaRoots): boolean {
    return !Roots?.some(({ ID }) => ID === this.#held.roots.ActiveRootID)
  }

  async #run(): Promise<void> {
    const { host, signal } = this.#deps
    if (this.#isRunning) return
    this.#isRunning = true
    for (let attempts = 1, declined = 0; !signal.aborted; attempts++) {
      const rejections = this.#rejections
      await sleep(host, backoffMs(BACKOFF, attempts, host.random.float()), signal)
      if (signal.aborted || !(await this.#isStranded(rejections))) break
      const outcome = await this.#attempt()
      if (outcome === 'replaced') break
      if (outcome === 'failed' || signal.aborted) continue
      this.#pause = new AbortController()
      await sleep(host, backoffMs(DECLINED_BACKOFF, ++declined, host.random.float()), this.#pause.signal)
    }
    this.#isRunning = false
  }

  async #isStranded(earlierRejections: number): Promise<boolean> {
    if (this.isIssuerGone) return true
    return this.#deps.ping().then(
      () => false,
      () => this.#rejections > earlierRejections,
    )
  }

  async #attempt(): Promise<'replaced' | 'declined' | 'failed'> {
    const { bootstrap, servers, onReplaced, signal, log } = this.#deps
    try {
      const offer = await bootstrap.offer(servers(), signal)
      if (offer === undefined || signal.aborted) return 'failed'
      const { certificate } = offer
      if (certificate === undefined || !this.#lacksIssuer(certificate.roots)) return 'declined'
      if (hasStartedOver(this.#held, certificate)) {
        log.warn('the servers are a new cluster with another CA: restore a backup, or restart this agent to join it')
        return 'declined'
      }
      await offer.accept()
      log.info('replaced the agent certificate, because the servers no longer have its CA')
      onReplaced(certificate)
      return 'replaced'
    } catch (error) {
      log.error('failed to replace the agent certificate, will retry', { error: messageOf(error) })
      return 'failed'
    }
  }
}

const activeRoot = ({ roots }: AgentCertificate): CaRoot | undefined => roots.Roots?.find(({ Active }) => Active)

/**
 * Whether the offer has a later root at an earlier index, as in the empty cluster of a recovery. The agent then keeps
 * its certificate, which the restore makes valid again. Until then it sees nothing of the empty state.
 */
function hasStartedOver(held: AgentCertificate, offered: AgentCertificate): boolean {
  const [before, now] = [activeRoot(held), activeRoot(offered)]
  if (before === undefined || now === undefined) return false
  return msOf(now.NotBefore) > msOf(before.NotBefore) && now.CreateIndex <= held.issued.ModifyIndex
}
