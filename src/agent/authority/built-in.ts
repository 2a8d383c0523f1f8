/**
 * Consul's own provider: its keys lie in the replicated state, so that each server can sign once it leads.
 * Source: Consul's agent/connect/ca/provider_consul.go.
 */
import { createHash, createPrivateKey, type KeyObject } from 'node:crypto'
import { type AuthoritySettings, authoritySettings } from '../../core/leader/authority-settings.ts'
import { trustDomainOf } from '../../core/mesh/ids.ts'
import { exactKey } from '../../core/store/engine/tables.ts'
import type { Store } from '../../core/store/store.ts'
import type { Host } from '../../host/host.ts'
import type { Certifier } from '../../host/x509/certifier.ts'
import { bitsOf } from '../../host/x509/keys.ts'
import type { CaConfiguration, CaProviderState, CaRequest } from '../../model/connect-ca.ts'
import { ConsulError } from '../../model/errors.ts'
import type { Provider } from './provider.ts'

export interface BuiltInParts {
  host: Pick<Host, 'date'>
  store: Pick<Store, 'read'>
  /** @returns what the state makes of it: for a serial number, the number */
  write(request: Partial<CaRequest> & Pick<CaRequest, 'Op'>): Promise<number>
  certifier: Certifier
  isPrimary: boolean
}

export function builtInProvider(parts: BuiltInParts, configuration: CaConfiguration): Provider {
  const { host, store, write, certifier, isPrimary } = parts
  const settings = authoritySettings(configuration)
  const { crossSigns, leafMs, intermediateMs } = settings
  const { ClusterID: clusterId } = configuration
  const rowOf = (id: string) => store.read((txn) => txn.get('ca-provider-state', exactKey(id)))
  const id = rowId(settings, isPrimary, rowOf)

  const stored = () => rowOf(id)
  const save = (changed: Partial<CaProviderState>) =>
    write({ Op: 'set-provider-state', ProviderState: { ...(stored() ?? newRow(id)), ...changed } })
  const nextSerial = () => write({ Op: 'increment-provider-serial' })

  function authority() {
    const row = stored()
    const certificate = (isPrimary ? row?.RootCert : row?.IntermediateCert) ?? ''
    if (row === undefined || row.PrivateKey === '' || certificate === '') {
      throw new ConsulError('refused', 'provider not initialized')
    }
    return { certificate, privateKey: row.PrivateKey }
  }

  async function root() {
    const row = stored()
    const isMade = row !== undefined && row.RootCert !== ''
    const made = await certifier.make('makeRoot', {
      ...{ privateKey: settings.privateKey, certificate: settings.certificate },
      ...(isMade && { privateKey: row.PrivateKey, certificate: row.RootCert }),
      ...{ keyType: settings.keyType, keyBits: settings.keyBits, lifeMs: settings.rootMs, clusterId },
      serial: isMade || settings.certificate !== '' ? 0 : await nextSerial(),
      now: host.date(),
    })
    if (!isMade) await save({ PrivateKey: made.privateKey, RootCert: made.certificate })
    return made
  }

  return {
    root,
    signing: async () => (isPrimary ? stored()?.RootCert : stored()?.IntermediateCert) ?? '',

    async signLeaf(request, names) {
      const serial = await nextSerial()
      const wish = { request, names, authority: authority(), serial, now: host.date(), lifeMs: leafMs }
      return certifier.make('signLeaf', wish)
    },

    async signAuthority(request) {
      const serial = await nextSerial()
      const wish = { request, authority: authority(), serial, now: host.date(), lifeMs: intermediateMs }
      return certifier.make('signAuthority', wish)
    },

    ...(crossSigns && {
      async crossSign(certificate: string) {
        const serial = await nextSerial()
        return certifier.make('crossSign', { certificate, authority: authority(), serial, now: host.date() })
      },
    }),

    async renew(rootCertificate, sign) {
      const names = [{ type: 'url', value: `spiffe://${trustDomainOf(clusterId)}` } as const]
      const { keyType, keyBits } = settings
      const asked = await certifier.make('request', { names, authority: true, keyType, keyBits })
      const certificate = await sign(asked.request)
      // Key and certificate together: a key whose request was refused would leave nothing to sign with.
      await save({ PrivateKey: asked.privateKey, IntermediateCert: certificate, RootCert: rootCertificate })
      return certificate
    },

    async forget() {
      const row = stored()
      if (row !== undefined) await write({ Op: 'delete-provider-state', ProviderState: row })
    },
  }
}

function newRow(ID: string): CaProviderState {
  return { ID, PrivateKey: '', RootCert: '', IntermediateCert: '', CreateIndex: 0, ModifyIndex: 0 }
}

/**
 * Under what the keys lie. Consul 1.8 leaves the kind of key out of the name, and later versions find that and rename it: so
 * it is taken wherever it is free, or holds such a key.
 */
function rowId(
  settings: AuthoritySettings,
  isPrimary: boolean,
  rowOf: (id: string) => CaProviderState | undefined,
): string {
  const { privateKey, certificate, keyType, keyBits } = settings
  const [short, full] = [
    `${privateKey},${certificate},${isPrimary}`,
    `${privateKey},${certificate},${keyType},${keyBits},${isPrimary}`,
  ].map((text) => createHash('sha256').update(text).digest('hex').match(/../g)!.join(':')) as [string, string]
  if (rowOf(full) !== undefined) return full
  const key = rowOf(short)?.PrivateKey ?? ''
  return key === '' || privateKey !== '' || isOfKind(createPrivateKey(key), keyType, keyBits) ? short : full
}

function isOfKind(key: KeyObject, type: string, bits: number): boolean {
  return key.asymmetricKeyType === type && bitsOf(key) === bits
}
