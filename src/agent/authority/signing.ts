/** Signs certificates for whoever may have them. Source: Consul's agent/consul/leader_connect_ca.go (SignCertificate). */
import type { ReportLimit } from '../../base/limits.ts'
import type { WallMs } from '../../base/units.ts'
import type { Authorizer } from '../../core/acl/authorizer.ts'
import { type AuthoritySettings, authoritySettings } from '../../core/leader/authority-settings.ts'
import { trustDomainOf } from '../../core/mesh/ids.ts'
import { type AskingId, askedId, grantedNames } from '../../core/mesh/requests.ts'
import type { Host } from '../../host/host.ts'
import type { Certifier } from '../../host/x509/certifier.ts'
import type { CertificateFacts } from '../../host/x509/mesh.ts'
import type { CaConfiguration, CaRoot, IssuedCert } from '../../model/connect-ca.ts'
import { ConsulError } from '../../model/errors.ts'
import { msOf, timeOf } from '../../model/time.ts'
import { makePace } from './pace.ts'
import type { Provider } from './provider.ts'
import type { AuthorityRows } from './rows.ts'

export interface SigningParts {
  host: Pick<Host, 'now' | 'date' | 'wake'>
  reportLimit: ReportLimit
  datacenter: string
  certifier: Certifier
  rows: AuthorityRows
  /** undefined while there is none. */
  provider(): Provider | undefined
  /** Resolves when no change of the root or the configuration is in progress. */
  reconfigured(): Promise<unknown>
}

/** @returns a certificate for the request, if the asker may have it */
export type Sign = (request: string, can: Authorizer) => Promise<IssuedCert>

export function makeSigning({
  host,
  reportLimit,
  datacenter,
  certifier,
  rows,
  provider,
  reconfigured,
}: SigningParts): Sign {
  const pace = makePace(host, reportLimit)
  let known: { configuration: CaConfiguration; settings: AuthoritySettings } | undefined

  function settingsOf(configuration: CaConfiguration): AuthoritySettings {
    if (known?.configuration !== configuration) known = { configuration, settings: authoritySettings(configuration) }
    return known.settings
  }

  return async (request, can) => {
    const before = provider()
    try {
      return await sign(request, can)
    } catch (error) {
      if (!(error instanceof ConsulError) || error.code !== 'refused') throw error
      // A rotation deletes the previous provider's key, possibly under a request that was about to use it.
      await reconfigured()
      if (provider() === before) throw error
      return sign(request, can)
    }
  }

  async function sign(request: string, can: Authorizer): Promise<IssuedCert> {
    const names = await certifier.make('readNames', { request })
    const id = askedId(names, can, datacenter)
    const [signer, root, configuration] = [provider(), rows.active(), rows.configuration()]
    if (signer === undefined || configuration === undefined) throw unready('provider is nil')
    if (root === undefined) throw unready('no root certificate')
    const granted = grantedNames(names, id, trustDomainOf(configuration.ClusterID))
    if (msOf(root.NotAfter) < host.date()) throw new ConsulError('refused', 'root expired')
    return pace.run(settingsOf(configuration), async () => {
      const leaf = await signer.signLeaf(request, granted)
      const index = await rows.propose({ type: 'ConnectCALeaf', body: { Op: 'increment-index' } })
      const uri = granted.find(({ type }) => type === 'url')!.value
      return issued(leaf, root, id, uri, index)
    })
  }
}

function unready(why: string): ConsulError {
  return new ConsulError('refused', `CA is uninitialized and unable to sign certificates yet: ${why}`)
}

function issued(leaf: CertificateFacts, root: CaRoot, id: AskingId, uri: string, index: number): IssuedCert {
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

/** Certificates tell whole seconds. */
const utc = (date: WallMs) => timeOf(Math.floor(date / 1000) * 1000)

function hexOf(serial: bigint): string {
  const hex = serial.toString(16)
  return (hex.length % 2 === 0 ? hex : `0${hex}`).match(/../g)!.join(':')
}
