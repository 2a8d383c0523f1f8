/**
 * The AWS Private CA provider, whose keys never leave AWS. Each datacenter has one CA there: a root that signs leaf
 * certificates itself, or a subordinate in a secondary datacenter. Its ARN is the provider's state. Source: Consul's
 * agent/connect/ca/provider_aws.go.
 */
import { X509Certificate } from 'node:crypto'
import { isDeepStrictEqual } from 'node:util'
import { messageOf } from '../../base/message-of.ts'
import type { Millis } from '../../base/units.ts'
import { parseMeshId } from '../../core/mesh/ids.ts'
import type { AlternativeName } from '../../host/x509/certificate.ts'
import type { CertificateInfo } from '../../host/x509/mesh.ts'
import type { CertSigner } from '../../host/x509/signer.ts'
import { ConsulError } from '../../model/errors.ts'
import type { CaConfiguration } from '../../model/mesh/connect-ca.ts'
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

const refused = (message: string) => new ConsulError('refused', message)

/** AWS is not contacted until the provider is used. @throws ConsulError if the configuration is invalid */
export function awsPcaProvider(deps: AwsPcaDeps, configuration: CaConfiguration): Provider {
  const { host, signer, rows, unused, datacenter, isPrimary, log } = deps
  const { existingArn, deleteOnExit, algorithms, rootMs, intermediateMs, leafMs } = awsPcaSettings(configuration)
  const aws = privateCaClient(deps)
  let arn = existingArn || configuration.State?.[STATE_KEY] || undefined
  /** The CA as last loaded, if it has a certificate. */
  let issuer: { authority: Authority; certificate: CertificateInfo } | undefined
  let wasInstalled = false

  /** Stores the ARN at once if this is the stored configuration; an update stores it together with its root. */
  async function storeArn(known: string): Promise<void> {
    const stored = rows.configuration()
    if (stored === undefined || !isSameConfiguration(stored, configuration)) return
    const State = { [STATE_KEY]: known }
    if (stored.State?.[STATE_KEY] !== known) await rows.write({ Op: 'set-config', Config: { ...stored, State } })
    markUsed()
  }

  function markUsed(): void {
    for (const [algorithm, each] of unused) if (each === arn) unused.delete(algorithm)
  }

  /** Consul does not store the ARN of a root that it creates in an update, so it is looked up by the certificate. */
  async function findActiveRoot(): Promise<string | undefined> {
    const active = rows.active()
    if (!isPrimary || active === undefined || rows.configuration()?.Provider !== NAME) return undefined
    const { subject } = new X509Certificate(active.RootCert)
    const listed = await aws.list().catch((error: unknown) => {
      if (isAwsError(error, 'AccessDeniedException')) return []
      throw error
    })
    for (const each of listed) {
      if (each.status !== 'ACTIVE' || subject !== `CN=${each.commonName}`) continue
      if ((await signer.run('factsOf', await aws.certificate(each.arn))).id === active.ID) return each.arn
    }
    return undefined
  }

  /** Reads the CA's status and certificate. @returns undefined if there is no CA yet */
  async function load(): Promise<Authority | undefined> {
    arn ??= await findActiveRoot()
    if (arn === undefined) return undefined
    const authority = await aws.describe(arn)
    const { status } = authority
    if (status === 'ACTIVE') {
      issuer = { authority, certificate: await signer.run('factsOf', await aws.certificate(arn)) }
    } else {
      issuer = undefined
      // A CA that an operator has disabled or deleted is never replaced silently.
      if (status !== 'PENDING_CERTIFICATE' && (isPrimary || status !== 'EXPIRED')) {
        markUsed()
        throw refused(`the ${existingArn === '' ? 'created' : 'configured'} PCA is not active: status is ${status}`)
      }
    }
    await storeArn(arn)
    return authority
  }

  async function loadOrCreate(): Promise<Authority> {
    const found = await load()
    if (found !== undefined) return found
    arn = unused.get(algorithms.KeyAlgorithm)
    if (arn === undefined) {
      const tags = { consul_cluster_id: configuration.ClusterID, consul_datacenter: datacenter }
      const name = commonName('aws', configuration.ClusterID, isPrimary)
      arn = await aws.create(isPrimary ? 'ROOT' : 'SUBORDINATE', name, algorithms, tags)
      unused.set(algorithms.KeyAlgorithm, arn)
      log.info('created a private CA in AWS', { arn })
      await storeArn(arn)
    }
    return (await load())!
  }

  function requireIssuer(): NonNullable<typeof issuer> {
    if (issuer === undefined) throw refused('AWS CA provider not fully Initialized')
    return issuer
  }

  /** @returns PEM */
  function issue(request: string, template: Template, lifeMs: Millis, names?: AlternativeName[]): Promise<string> {
    const { authority, certificate } = requireIssuer()
    const days = daysOf(lifeMs)
    // AWS refuses a certificate that would outlive its issuer. The extra day allows for rounding and clock skew.
    const outlives = host.date() + (days + 1) * DAY_MS > certificate.notAfter
    const until = Math.min(certificate.notAfter, host.date() + days * DAY_MS)
    return aws.issue(authority, { request, template, validity: outlives ? { until } : { days }, names })
  }

  /** The usual template copies the CSR's SANs, so other names need one that takes them from the API call. */
  async function issueRenamed(request: string, names: AlternativeName[]): Promise<string> {
    const uri = names.find(({ type }) => type === 'url')!.value
    // An agent's first CSR has a placeholder for the trust domain, which Consul leaves in the certificate.
    const isAgent = parseMeshId(uri).kind === 'agent'
    const pem = await issue(request, 'EndEntityCertificate_APIPassthrough', leafMs, names).catch((error: unknown) => {
      // IAM policies and CAs shared between accounts can restrict the templates.
      if (isAgent && isAwsError(error, 'AccessDeniedException')) return issue(request, 'EndEntityCertificate', leafMs)
      throw error
    })
    if (isAgent || new X509Certificate(pem).subjectAltName?.split(', ').includes(`URI:${uri}`)) return pem
    throw refused(`AWS issued a certificate without the SPIFFE ID ${uri}`)
  }

  return {
    async root() {
      const authority = await loadOrCreate()
      if (issuer === undefined) {
        if (existingArn !== '') throw refused(`the configured PCA is not active: status is ${authority.status}`)
        const request = await aws.csr(authority.arn)
        const validity = { days: daysOf(rootMs) }
        await aws.install(
          authority.arn,
          await aws.issue(authority, { request, template: 'RootCACertificate', validity }),
        )
        await load()
      }
      if (existingArn === '' && authority.algorithms.KeyAlgorithm !== algorithms.KeyAlgorithm) {
        log.warn('The private CA keeps its key: PrivateKeyType and PrivateKeyBits apply only to a new CA', { arn })
      }
      return requireIssuer().certificate
    },

    ...(isPrimary && {
      async externalRoot() {
        if ((await load()) === undefined) throw refused(STATE_LOST)
        return requireIssuer().certificate
      },
    }),

    async signingCert() {
      await load()
      return issuer?.certificate.certificate ?? ''
    },

    async signLeaf(request, names) {
      // The CA may have been enabled again since the last hourly check.
      if (issuer === undefined) await load()
      const isAsRequested = isDeepStrictEqual(await signer.run('readNames', { request }), names)
      const pem = await (isAsRequested ? issue(request, 'EndEntityCertificate', leafMs) : issueRenamed(request, names))
      return signer.run('factsOf', pem)
    },

    signIntermediate: async (request) => issue(request, 'SubordinateCACertificate_PathLen0', intermediateMs),

    async renew(root, sign) {
      const authority = await loadOrCreate()
      await aws.install(authority.arn, await sign(await aws.csr(authority.arn)), root)
      await load()
      return requireIssuer().certificate.certificate
    },

    state: () => (arn === undefined ? null : { [STATE_KEY]: arn }),

    onInstalled() {
      wasInstalled = true
      markUsed()
    },

    async cleanup(next) {
      if (arn === undefined) return
      // After a failed update the CA is kept: the update may be retried, or may have been committed after all.
      if (!wasInstalled) {
        if (existingArn === '') log.warn('The private CA is unused: delete it in AWS, unless you retry', { arn })
        return
      }
      if (!deleteOnExit || (next?.Provider === NAME && next.State?.[STATE_KEY] === arn)) return
      await aws.disable(arn).catch((error: unknown) => {
        // Deletion is possible in other states too.
        log.error('failed to disable PCA', { arn, error: messageOf(error) })
      })
      await aws.delete(arn)
      log.info('deleted the previous private CA in AWS', { arn })
    },

    stop: aws.stop,
  }
}

function daysOf(lifeMs: Millis): number {
  return Math.max(1, Math.floor(lifeMs / DAY_MS))
}
