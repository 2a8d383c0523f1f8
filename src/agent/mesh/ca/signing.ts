/**
 * Authorizes CSRs and signs leaf certificates. Source: Consul's agent/consul/leader_connect_ca.go (SignCertificate).
 */
import type { ReportLimit } from '../../../base/limits/limits.ts'
import type { WallMs } from '../../../base/text/units.ts'
import type { Authorizer } from '../../../core/acl/authorizer.ts'
import { type CaSettings, caSettings } from '../../../core/leader/ca-settings.ts'
import { authorizeCsr, grantedNames, type LeafId } from '../../../core/mesh/csr.ts'
import { trustDomainOf } from '../../../core/mesh/ids.ts'
import type { Host } from '../../../host/host.ts'
import type { CertificateInfo } from '../../../host/x509/mesh.ts'
import type { CertSigner } from '../../../host/x509/signer.ts'
import { ConsulError, refused } from '../../../model/errors.ts'
import type { CaConfiguration, CaRoot, IssuedCert } from '../../../model/mesh/connect-ca.ts'
import { msOf, timeOf } from '../../../model/time.ts'
import type { Provider } from './provider.ts'
import { makeSignLimiter } from './sign-limiter.ts'
import type { CaState } from './state.ts'

export interface SigningDeps {
  host: Pick<Host, 'now' | 'date' | 'wake'>
  reportLimit: ReportLimit
  datacenter: string
  signer: CertSigner
  rows: CaState
  /** Undefined until the CA is initialized. */
  provider(): Provider | undefined
  /** Resolves when no change of the root or the configuration is in progress. */
  reconfigured(): Promise<unknown>
}

/** Signs the CSR if the caller is authorized for its identity. */
export type Sign = (request: string, authorizer: Authorizer) => Promise<IssuedCert>

export function makeLeafSigner({
  host,
  reportLimit,
  datacenter,
  signer,
  rows,
  provider,
  reconfigured,
}: SigningDeps): Sign {
  const limiter = makeSignLimiter(host, reportLimit)
  let cached: { configuration: CaConfiguration; settings: CaSettings } | undefined
  let expiry: { root: CaRoot; notAfter: WallMs } | undefined

  function settingsOf(configuration: CaConfiguration): CaSettings {
    if (cached?.configuration !== configuration) cached = { configuration, settings: caSettings(configuration) }
    return cached.settings
  }

  /** Infinite if the root signs leaf certificates itself. */
  async function intermediateExpiry(root: CaRoot): Promise<WallMs> {
    if (expiry?.root !== root) {
      const all = await Promise.all((root.IntermediateCerts ?? []).map((pem) => signer.run('factsOf', pem)))
      const { keyId: rootKeyId } = await signer.run('factsOf', root.RootCert)
      // The cross-signed copy of the root has the root's key, and expires long before it.
      const signing = all.findLast(({ keyId }) => keyId === root.SigningKeyID && keyId !== rootKeyId)
      expiry = { root, notAfter: signing?.notAfter ?? Number.POSITIVE_INFINITY }
    }
    return expiry.notAfter
  }

  /**
   * The root whose intermediates complete the leaf's chain. That is not the active one while a provider's new key is
   * not committed yet, or while a secondary datacenter lacks an intermediate of the primary's new root.
   */
  async function rootAbove({ signerId }: CertificateInfo): Promise<CaRoot | undefined> {
    const find = () => {
      const matching = rows.roots().filter(({ SigningKeyID }) => SigningKeyID === signerId)
      return matching.find(({ Active }) => Active) ?? matching[0]
    }
    return find() ?? reconfigured().then(find)
  }

  return async (request, authorizer) => {
    const before = provider()
    try {
      return await sign(request, authorizer)
    } catch (error) {
      if (!(error instanceof ConsulError) || error.code !== 'refused') throw error
      // Retry if the provider was replaced meanwhile: a rotation deletes the previous provider's key, possibly just
      // before this request used it.
      await reconfigured()
      if (provider() === before) throw error
      return sign(request, authorizer)
    }
  }

  async function sign(request: string, authorizer: Authorizer): Promise<IssuedCert> {
    const names = await signer.run('readNames', { request }).catch((cause: Error) => {
      // A malformed CSR is the caller's error, not a bug to be logged.
      throw new ConsulError('refused', cause.message, { cause })
    })
    const id = authorizeCsr(names, authorizer, datacenter)
    const [activeProvider, root, configuration] = [provider(), rows.active(), rows.configuration()]
    if (activeProvider === undefined || configuration === undefined) throw uninitializedError('provider is nil')
    if (root === undefined) throw uninitializedError('no root certificate')
    const granted = grantedNames(names, id, trustDomainOf(configuration.ClusterID))
    if (msOf(root.NotAfter) < host.date()) throw new ConsulError('refused', 'root expired')
    if ((await intermediateExpiry(root)) < host.date()) throw new ConsulError('refused', 'intermediate expired')
    return limiter.run(settingsOf(configuration), async () => {
      // The built-in provider logs a serial number first, and the two entries then share one write to the disk.
      const [leaf, index] = await Promise.all([
        activeProvider.signLeaf(request, granted),
        rows.propose({ type: 'ConnectCALeaf', body: { Op: 'increment-index' } }),
      ])
      const uri = granted.find(({ type }) => type === 'url')!.value
      return issued(leaf, (await rootAbove(leaf)) ?? root, id, uri, index)
    })
  }
}

function uninitializedError(reason: string): ConsulError {
  return refused(`CA is uninitialized and unable to sign certificates yet: ${reason}`, 'ca-uninitialized')
}

function issued(leaf: CertificateInfo, root: CaRoot, id: LeafId, uri: string, index: number): IssuedCert {
  const chain = [leaf.certificate, ...(root.IntermediateCerts ?? [])]
  return {
    SerialNumber: hexOf(BigInt(leaf.serial)),
    CertPEM: chain.map((pem) => (pem.endsWith('\n') ? pem : `${pem}\n`)).join(''),
    PrivateKeyPEM: '',
    Service: id.kind === 'service' ? id.service : '',
    ServiceURI: id.kind === 'service' ? uri : '',
    Agent: id.kind === 'agent' ? id.agent : '',
    AgentURI: id.kind === 'agent' ? uri : '',
    ServerURI: id.kind === 'server' ? uri : '',
    Kind: id.kind === 'mesh-gateway' ? id.kind : '',
    KindURI: id.kind === 'mesh-gateway' ? uri : '',
    ValidAfter: utc(leaf.notBefore),
    ValidBefore: utc(leaf.notAfter),
    CreateIndex: index,
    ModifyIndex: index,
  }
}

/** Certificates have a resolution of one second. */
const utc = (date: WallMs) => timeOf(Math.floor(date / 1000) * 1000)

function hexOf(serial: bigint): string {
  const hex = serial.toString(16)
  return (hex.length % 2 === 0 ? hex : `0${hex}`).match(/../g)!.join(':')
}
