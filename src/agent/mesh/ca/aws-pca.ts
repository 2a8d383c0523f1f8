/**
 * The AWS Private CA provider, whose keys never leave AWS. Each datacenter has one CA there: a root that signs leaf
 * certificates itself, or a subordinate in a secondary datacenter. Its ARN is the provider's state. Source: Consul's
 * agent/connect/ca/provider_aws.go.
 */
import { X509Certificate } from 'node:crypto'
import { isDeepStrictEqual } from 'node:util'
import { messageOf } from '../../../base/message-of.ts'
import type { Millis } from '../../../base/text/units.ts'
import { parseMeshId } from '../../../core/mesh/ids.ts'
import type { CertificateInfo } from '../../../host/x509/mesh.ts'
import type { AlternativeName } from '../../../host/x509/names.ts'
import type { CertSigner } from '../../../host/x509/signer.ts'
import { refused } from '../../../model/errors.ts'
import type { CaConfiguration } from '../../../model/mesh/connect-ca.ts'
import { type Authority, isAwsError, type PrivateCaDeps, privateCaClient, type Template } from './aws-pca-client.ts'
import { awsPcaSettings, DAY_MS } from './aws-pca-settings.ts'
import { commonName } from './common-name.ts'
import { isSameConfiguration } from './primary.ts'
import type { Provider } from './provider.ts'
import type { CaState } from './state.ts'

/**
 * The ARNs of CAs that this process has created but not stored, by key algorithm. AWS bills for each CA, so a retry
 * after a failed update reuses them.
 */
export type UnusedAuthorities = Map<string, string>

export interface AwsPcaDeps extends PrivateCaDeps {
  signer: CertSigner
  rows: CaState
  unused: UnusedAuthorities
  datacenter: string
  isPrimary: boolean
}

const NAME = 'aws-pca'
/** The key of the ARN in the provider state; Consul uses the same. */
const STATE_KEY = 'CA_ARN'

const STATE_LOST =
  'the CA configuration has no ARN, and AWS lists no private CA with the active root certificate: set ExistingARN'

export function awsPcaProvider(deps: AwsPcaDeps, configuration: CaConfiguration): Provider {
  return new AwsPcaProvider(deps, configuration)
}

/** AWS is not contacted until the provider is used. */
class AwsPcaProvider implements Provider {
  /** Only in the primary datacenter. */
  readonly externalRoot?: () => Promise<CertificateInfo>
  readonly #deps: AwsPcaDeps
  readonly #configuration: CaConfiguration
  readonly #settings: ReturnType<typeof awsPcaSettings>
  readonly #aws: ReturnType<typeof privateCaClient>
  #arn: string | undefined
  /** The CA as last loaded, if it has a certificate. */
  #issuer: { authority: Authority; certificate: CertificateInfo } | undefined
  #wasInstalled = false

  /** @throws ConsulError if the configuration is invalid */
  constructor(deps: AwsPcaDeps, configuration: CaConfiguration) {
    this.#deps = deps
    this.#configuration = configuration
    this.#settings = awsPcaSettings(configuration)
    this.#aws = privateCaClient(deps)
    this.#arn = this.#settings.existingArn || configuration.State?.[STATE_KEY] || undefined
    if (!deps.isPrimary) return
    this.externalRoot = async () => {
      if ((await this.#load()) === undefined) throw refused(STATE_LOST)
      return this.#requireIssuer().certificate
    }
  }

  async root(): Promise<CertificateInfo> {
    const { existingArn, algorithms, rootMs } = this.#settings
    const authority = await this.#loadOrCreate()
    if (this.#issuer === undefined) {
      if (existingArn !== '') throw refused(`the configured PCA is not active: status is ${authority.status}`)
      const request = await this.#aws.csr(authority.arn)
      const validity = { days: daysOf(rootMs) }
      const certificate = await this.#aws.issue(authority, { request, template: 'RootCACertificate', validity })
      await this.#aws.install(authority.arn, certificate)
      await this.#load()
    }
    if (existingArn === '' && authority.algorithms.KeyAlgorithm !== algorithms.KeyAlgorithm) {
      const message = 'The private CA keeps its key: PrivateKeyType and PrivateKeyBits apply only to a new CA'
      this.#deps.log.warn(message, { arn: this.#arn })
    }
    return this.#requireIssuer().certificate
  }

  async signingCert(): Promise<string> {
    await this.#load()
    return this.#issuer?.certificate.certificate ?? ''
  }

  async signLeaf(request: string, names: AlternativeName[]): Promise<CertificateInfo> {
    // The CA may have been enabled again since the last hourly check.
    if (this.#issuer === undefined) await this.#load()
    const isAsRequested = isDeepStrictEqual(await this.#deps.signer.run('readNames', { request }), names)
    const pem = await (isAsRequested
      ? this.#issue(request, 'EndEntityCertificate', this.#settings.leafMs)
      : this.#issueRenamed(request, names))
    return this.#deps.signer.run('factsOf', pem)
  }

  async signIntermediate(request: string): Promise<string> {
    return this.#issue(request, 'SubordinateCACertificate_PathLen0', this.#settings.intermediateMs)
  }

  async renew(root: string, sign: (request: string) => Promise<string>): Promise<string> {
    const authority = await this.#loadOrCreate()
    await this.#aws.install(authority.arn, await sign(await this.#aws.csr(authority.arn)), root)
    await this.#load()
    return this.#requireIssuer().certificate.certificate
  }

  state(): CaConfiguration['State'] {
    return this.#arn === undefined ? null : { [STATE_KEY]: this.#arn }
  }

  onInstalled(): void {
    this.#wasInstalled = true
    this.#markUsed()
  }

  async cleanup(next?: CaConfiguration): Promise<void> {
    const { log } = this.#deps
    const { existingArn, deleteOnExit } = this.#settings
    const arn = this.#arn
    if (arn === undefined) return
    // After a failed update the CA is kept: the update may be retried, or may have been committed after all.
    if (!this.#wasInstalled) {
      if (existingArn === '') log.warn('The private CA is unused: delete it in AWS, unless you retry', { arn })
      return
    }
    if (!deleteOnExit || (next?.Provider === NAME && next.State?.[STATE_KEY] === arn)) return
    await this.#aws.disable(arn).catch((error: unknown) => {
      // Deletion is possible in other states too.
      log.error('failed to disable PCA', { arn, error: messageOf(error) })
    })
    await this.#aws.delete(arn)
    log.info('deleted the previous private CA in AWS', { arn })
  }

  stop(): void {
    this.#aws.stop()
  }

  /** Stores the ARN at once if this is the stored configuration; an update stores it together with its root. */
  async #storeArn(known: string): Promise<void> {
    const stored = this.#deps.rows.configuration()
    if (stored === undefined || !isSameConfiguration(stored, this.#configuration)) return
    const State = { [STATE_KEY]: known }
    if (stored.State?.[STATE_KEY] !== known)
      await this.#deps.rows.write({ Op: 'set-config', Config: { ...stored, State } })
    this.#markUsed()
  }

  #markUsed(): void {
    for (const [algorithm, each] of this.#deps.unused) if (each === this.#arn) this.#deps.unused.delete(algorithm)
  }

  /** Consul does not store the ARN of a root that it creates in an update, so it is looked up by the certificate. */
  async #findActiveRoot(): Promise<string | undefined> {
    const { rows, isPrimary, signer } = this.#deps
    const active = rows.active()
    if (!isPrimary || active === undefined || rows.configuration()?.Provider !== NAME) return undefined
    const { subject } = new X509Certificate(active.RootCert)
    const listed = await this.#aws.list().catch((error: unknown) => {
      if (isAwsError(error, 'AccessDeniedException')) return []
      throw error
    })
    for (const each of listed) {
      if (each.status !== 'ACTIVE' || subject !== `CN=${each.commonName}`) continue
      if ((await signer.run('factsOf', await this.#aws.certificate(each.arn))).id === active.ID) return each.arn
    }
    return undefined
  }

  /** Reads the CA's status and certificate. @returns undefined if there is no CA yet */
  async #load(): Promise<Authority | undefined> {
    this.#arn ??= await this.#findActiveRoot()
    if (this.#arn === undefined) return undefined
    const authority = await this.#aws.describe(this.#arn)
    const { status } = authority
    if (status === 'ACTIVE') {
      const certificate = await this.#deps.signer.run('factsOf', await this.#aws.certificate(this.#arn))
      this.#issuer = { authority, certificate }
    } else {
      this.#issuer = undefined
      // A CA that an operator has disabled or deleted is never replaced silently.
      if (status !== 'PENDING_CERTIFICATE' && (this.#deps.isPrimary || status !== 'EXPIRED')) {
        this.#markUsed()
        const origin = this.#settings.existingArn === '' ? 'created' : 'configured'
        throw refused(`the ${origin} PCA is not active: status is ${status}`)
      }
    }
    await this.#storeArn(this.#arn)
    return authority
  }

  async #loadOrCreate(): Promise<Authority> {
    const { unused, datacenter, isPrimary, log } = this.#deps
    const { algorithms } = this.#settings
    const found = await this.#load()
    if (found !== undefined) return found
    this.#arn = unused.get(algorithms.KeyAlgorithm)
    if (this.#arn === undefined) {
      const tags = { consul_cluster_id: this.#configuration.ClusterID, consul_datacenter: datacenter }
      const name = commonName('aws', this.#configuration.ClusterID, isPrimary)
      this.#arn = await this.#aws.create(isPrimary ? 'ROOT' : 'SUBORDINATE', name, algorithms, tags)
      unused.set(algorithms.KeyAlgorithm, this.#arn)
      log.info('created a private CA in AWS', { arn: this.#arn })
      await this.#storeArn(this.#arn)
    }
    return (await this.#load())!
  }

  #requireIssuer(): { authority: Authority; certificate: CertificateInfo } {
    if (this.#issuer === undefined) throw refused('AWS CA provider not fully Initialized')
    return this.#issuer
  }

  /** @returns PEM */
  #issue(request: string, template: Template, lifeMs: Millis, names?: AlternativeName[]): Promise<string> {
    const { authority, certificate } = this.#requireIssuer()
    const days = daysOf(lifeMs)
    // AWS refuses a certificate that would outlive its issuer. The extra day allows for rounding and clock skew.
    const outlives = this.#deps.host.date() + (days + 1) * DAY_MS > certificate.notAfter
    const until = Math.min(certificate.notAfter, this.#deps.host.date() + days * DAY_MS)
    return this.#aws.issue(authority, { request, template, validity: outlives ? { until } : { days }, names })
  }

  /** The usual template copies the CSR's SANs, so other names need one that takes them from the API call. */
  async #issueRenamed(request: string, names: AlternativeName[]): Promise<string> {
    const { leafMs } = this.#settings
    const uri = names.find(({ type }) => type === 'url')!.value
    // An agent's first CSR has a placeholder for the trust domain, which Consul leaves in the certificate.
    const isAgent = parseMeshId(uri).kind === 'agent'
    const pem = await this.#issue(request, 'EndEntityCertificate_APIPassthrough', leafMs, names).catch(
      (error: unknown) => {
        // IAM policies and CAs shared between accounts can restrict the templates.
        if (isAgent && isAwsError(error, 'AccessDeniedException'))
          return this.#issue(request, 'EndEntityCertificate', leafMs)
        throw error
      },
    )
    if (isAgent || new X509Certificate(pem).subjectAltName?.split(', ').includes(`URI:${uri}`)) return pem
    throw refused(`AWS issued a certificate without the SPIFFE ID ${uri}`, 'invalid-identity')
  }
}

function daysOf(lifeMs: Millis): number {
  return Math.max(1, Math.floor(lifeMs / DAY_MS))
}
