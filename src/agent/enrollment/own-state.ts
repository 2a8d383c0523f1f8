/**
 * An enrolled agent's current CAs, keys and certificate. Each change is applied to the running agent and written to the
 * folder, and only then reported in gossip: a rotation moves on once every agent has reported its step.
 */
import type { Log } from '../../base/logging/log.ts'
import { messageOf } from '../../base/message-of.ts'
import type { Millis } from '../../base/text/units.ts'
import { tagOf } from '../../core/enrollment/versions.ts'
import type { Host } from '../../host/host.ts'
import { settledWithin } from '../../host/sleep.ts'
import type { CertSigner } from '../../host/x509/signer.ts'
import type { CaKeyPair } from '../../host/x509/types.ts'
import { ENROLLMENT_TAG, type TrustWithKeys } from '../../model/cluster/enrollment.ts'
import { refused } from '../../model/errors.ts'
import { CA_FILE, type EnrollmentConfig } from '../config/blocks/enrollment.ts'
import type { RuntimeConfig } from '../config/runtime.ts'
import type { Pools } from '../gossip/pools.ts'
import type { ExpiryMonitor } from '../tls/expiry.ts'
import type { AgentTls } from '../tls/tls.ts'
import { expiryOf, issueCertificate, renewalReason, serverNames } from './certificate.ts'
import type { EnrollmentFolder, NodeState } from './folder.ts'

/** After this time a write counts as failed, so that a hung disk stops neither renewals nor requests. */
const WRITE_MS: Millis = 10_000

export interface OwnStateDeps {
  config: RuntimeConfig
  settings: EnrollmentConfig
  host: Pick<Host, 'now' | 'date' | 'wake'>
  tls: Pick<AgentTls, 'reload' | 'updateAutoTls' | 'closeUntrustedLinks'>
  expiry: Pick<ExpiryMonitor, 'configure'>
  signer: CertSigner
  folder: EnrollmentFolder
  log: Log
}

export class OwnState {
  readonly #deps: OwnStateDeps
  #state: NodeState
  /** The configuration as last read. Its certificates are replaced with the current ones. */
  #config: RuntimeConfig
  /** Only on a server. */
  #certificate: CaKeyPair | undefined
  #changes: Promise<unknown> = Promise.resolve()
  #writing: Promise<unknown> | undefined

  constructor(deps: OwnStateDeps, state: NodeState) {
    const { cert, key } = deps.config.tls.internalRpc.options
    this.#deps = deps
    this.#state = state
    this.#config = deps.config
    this.#certificate = deps.config.server ? { certificate: cert, privateKey: key } : undefined
  }

  get current(): NodeState {
    return this.#state
  }

  /** The gossip tags that report the state. */
  get tags(): Record<string, string> {
    return { [ENROLLMENT_TAG]: tagOf(this.#state.Trust) }
  }

  /** Call at the start and after a reload, since the PEM files that were read may be older than the state. */
  configure(config: RuntimeConfig): Promise<void> {
    this.#config = { ...config, ports: this.#config.ports }
    return this.#serialized(() => this.#applyTls(this.#state))
  }

  /** Persists a change that does not concern the trust. */
  update(change: Partial<Omit<NodeState, 'Trust' | 'CAKeys'>>): Promise<void> {
    return this.#serialized(async () => {
      const next = { ...this.#state, ...change }
      if (JSON.stringify(next) === JSON.stringify(this.#state)) return
      this.#state = next
      await this.#write(next)
    })
  }

  /**
   * Adopts a version of the trust. If this fails, the version is not reported, and adopting it again completes it.
   * @param isWanted tested after all earlier changes have been made
   */
  adopt(next: TrustWithKeys, pools: Pools, isWanted: (current: NodeState) => boolean): Promise<void> {
    return this.#serialized(async () => {
      if (!isWanted(this.#state)) return
      const state = { ...this.#state, Trust: next.Trust, CAKeys: next.CAKeys }
      await pools.lan.setKeys(next.LANKeys)
      if (next.WANKeys.length > 0) await pools.wan?.setKeys(next.WANKeys)
      await this.#renew(state)
      await this.#applyTls(state)
      const hasRetiredCa = this.#state.Trust.Roots.some((root) => !next.Trust.Roots.includes(root))
      if (hasRetiredCa) this.#deps.tls.closeUntrustedLinks()
      await this.#write(state)
      this.#state = state
      pools.setTags(this.tags)
    })
  }

  /** Renews a server's certificate if that is due, and writes the files that are out of date. */
  maintain(): Promise<void> {
    return this.#serialized(async () => {
      if (await this.#renew(this.#state)) await this.#applyTls(this.#state)
      await this.#write(this.#state)
    })
  }

  #serialized(change: () => Promise<void>): Promise<void> {
    const done = this.#changes.then(change)
    this.#changes = done.catch(() => {})
    return done
  }

  /** @returns whether there is a new certificate */
  async #renew(state: NodeState): Promise<boolean> {
    const { config, settings, host, signer, log } = this.#deps
    if (this.#certificate === undefined) return false
    const spec = { names: serverNames(config, settings.names), ttlMs: settings.certificateTtlMs }
    const reason = renewalReason(this.#certificate.certificate, state, spec, host.date())
    if (reason === undefined) return false
    const sign: Parameters<typeof issueCertificate>[0] = (options) => signer.run('makeServerCertificate', options)
    this.#certificate = await issueCertificate(sign, state, spec, host.date())
    const expiration = new Date(expiryOf(this.#certificate.certificate)).toISOString()
    log.info("renewed this server's certificate", { reason, expiration })
    return true
  }

  async #applyTls({ Trust: { Roots } }: NodeState): Promise<void> {
    const { settings, folder, tls, expiry } = this.#deps
    const own = this.#certificate
    const protocols = { ...this.#config.tls }
    for (const name of settings.usingCa) {
      Object.assign(protocols, { [name]: { ...protocols[name], options: { ...protocols[name].options, ca: Roots } } })
    }
    for (const name of settings.usingCertificate) {
      if (own === undefined) break
      const endsWithCa = expiryOf(Roots[0]!) < expiryOf(own.certificate)
      const limitedBy = endsWithCa ? { cert: Roots[0]!, file: `${folder.path}/${CA_FILE}` } : undefined
      const options = { ...protocols[name].options, cert: own.certificate, key: own.privateKey }
      const source = { ...protocols[name].source, limitedBy, isRenewed: !endsWithCa }
      Object.assign(protocols, { [name]: { ...protocols[name], options, source } })
    }
    const config = { ...this.#config, tls: protocols }
    await tls.reload(config)
    // A client agent also trusts the CAs that came with its certificate, which would keep a retired one alive.
    if (!config.server) await tls.updateAutoTls({ caPems: Roots })
    expiry.configure(config)
  }

  async #write(state: NodeState): Promise<void> {
    const { folder, host } = this.#deps
    const hung = () => refused(`a write to ${folder.path} does not finish: check its disk`)
    if (this.#writing !== undefined) throw hung()
    const certificate = this.#certificate
    const writing = folder
      .writeState(state)
      .then(() => certificate && folder.writeCertificate(certificate))
      .finally(() => {
        this.#writing = undefined
      })
    this.#writing = writing
    if (!(await settledWithin(host, WRITE_MS, writing))) throw hung()
    await writing.catch((error: unknown) => {
      throw refused(`cannot write to ${folder.path}: ${messageOf(error)}`)
    })
  }
}
