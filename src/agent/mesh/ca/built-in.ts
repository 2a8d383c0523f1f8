/**
 * The built-in CA provider. Its keys are stored in the replicated state, so that any server can sign once it is the
 * leader. Source: Consul's agent/connect/ca/provider_consul.go.
 */
import { createHash, createPrivateKey, type KeyObject } from 'node:crypto'
import { type CaSettings, caSettings } from '../../../core/leader/ca-settings.ts'
import { trustDomainOf } from '../../../core/mesh/ids.ts'
import { exactKey } from '../../../core/store/engine/tables.ts'
import type { Store } from '../../../core/store/store.ts'
import type { Host } from '../../../host/host.ts'
import { bitsOf } from '../../../host/x509/keys.ts'
import type { CertSigner } from '../../../host/x509/signer.ts'
import type { CaKeyPair } from '../../../host/x509/types.ts'
import { refused } from '../../../model/errors.ts'
import type { CaConfiguration, CaProviderState } from '../../../model/mesh/connect-ca.ts'
import { commonName } from './common-name.ts'
import { NO_ROOT_KEY, type Provider } from './provider.ts'
import type { CaState } from './state.ts'

export interface BuiltInDeps {
  host: Pick<Host, 'date'>
  store: Pick<Store, 'read'>
  rows: Pick<CaState, 'active' | 'write'>
  signer: CertSigner
  isPrimary: boolean
}

export function builtInProvider(deps: BuiltInDeps, configuration: CaConfiguration): Provider {
  const { host, store, rows, signer, isPrimary } = deps
  const { write } = rows
  const settings = caSettings(configuration)
  const { crossSigns, leafMs, intermediateMs } = settings
  const { ClusterID: clusterId } = configuration
  const rowOf = (id: string) => store.read((txn) => txn.get('ca-provider-state', exactKey(id)))
  const id = rowId(settings, isPrimary, rowOf)
  /** The row from the time before this datacenter was promoted to primary, or demoted to secondary. */
  const formerId = rowId(settings, !isPrimary, rowOf)

  const stored = () => rowOf(id)
  const save = (changed: Partial<CaProviderState>) =>
    write({ Op: 'set-provider-state', ProviderState: { ...(stored() ?? newRow(id)), ...changed } })
  const nextSerial = () => write({ Op: 'increment-provider-serial' })

  const activeRoot = () => rows.active()?.RootCert ?? ''
  const keyUnder = (root: string) =>
    keyPairOf([stored(), rowOf(formerId)].find((row) => isSamePem(row?.RootCert, root)))

  /** After a change of role, the former key signs until there is a new one under the active root. */
  function leafAuthority(): CaKeyPair {
    const found = keyUnder(activeRoot()) ?? keyPairOf(stored())
    if (found === undefined) throw refused('provider not initialized')
    return found
  }

  /** An intermediate cannot sign other CA certificates. */
  function rootAuthority(root: string): CaKeyPair {
    const found = keyUnder(root)
    if (found === undefined || !isSamePem(found.certificate, root)) throw refused(NO_ROOT_KEY)
    return found
  }

  async function storedIssuer() {
    const active = activeRoot()
    const isConfigured = isSamePem(settings.certificate, active)
    const found = isConfigured ? undefined : keyUnder(active)
    return found === undefined ? root() : signer.run('factsOf', found.certificate)
  }

  async function root() {
    const row = stored()
    const exists = row !== undefined && row.RootCert !== ''
    const result = await signer.run('makeRoot', {
      privateKey: settings.privateKey,
      certificate: settings.certificate,
      ...(exists && { privateKey: row.PrivateKey, certificate: row.RootCert }),
      keyType: settings.keyType,
      keyBits: settings.keyBits,
      lifeMs: settings.rootMs,
      clusterId,
      serial: exists || settings.certificate !== '' ? 0 : await nextSerial(),
      now: host.date(),
    })
    if (!exists) await save({ PrivateKey: result.privateKey, RootCert: result.certificate })
    return result
  }

  return {
    root,
    storedIssuer,
    signingCert: async () => (isPrimary ? stored()?.RootCert : stored()?.IntermediateCert) ?? '',

    async signLeaf(request, names) {
      const serial = await nextSerial()
      const options = { request, names, authority: leafAuthority(), serial, now: host.date(), lifeMs: leafMs }
      return signer.run('signLeaf', options)
    },

    async signIntermediate(request) {
      const authority = rootAuthority(activeRoot())
      const serial = await nextSerial()
      const options = { request, authority, serial, now: host.date(), lifeMs: intermediateMs }
      return signer.run('signAuthority', options)
    },

    ...(crossSigns && {
      async crossSign(certificate: string, by: string) {
        const authority = rootAuthority(by)
        const serial = await nextSerial()
        return signer.run('crossSign', { certificate, authority, serial, now: host.date() })
      },
    }),

    async renew(rootCertificate, sign) {
      const names = [{ type: 'url', value: `spiffe://${trustDomainOf(clusterId)}` } as const]
      const { keyType, keyBits } = settings
      // The primary makes it a CA by itself, and Vault 1.21.2 refuses a CSR that asks to be one.
      const request = { names, authority: false, keyType, keyBits }
      // Consul's has no subject. Its leaf certificates then have no issuer, which RFC 5280 forbids and Java rejects.
      const name = commonName('consul', clusterId, false, Math.floor(host.date()).toString(36))
      const csr = await signer.run('request', { ...request, commonName: name })
      const certificate = await sign(csr.request)
      // Save key and certificate together: storing the key before its CSR is signed could leave nothing to sign with.
      await save({ PrivateKey: csr.privateKey, IntermediateCert: certificate, RootCert: rootCertificate })
      return certificate
    },

    async cleanup() {
      const row = stored()
      // Two configurations can share a row, if it did not exist when their providers were created.
      if (row === undefined || isSamePem(row.RootCert, activeRoot())) return
      await write({ Op: 'delete-provider-state', ProviderState: row })
    },
  }
}

/** A secondary datacenter's row has the key of its intermediate, and a primary's has that of the root. */
function keyPairOf(row: CaProviderState | undefined): CaKeyPair | undefined {
  const certificate = row?.IntermediateCert || row?.RootCert
  return certificate && row.PrivateKey !== '' ? { certificate, privateKey: row.PrivateKey } : undefined
}

function isSamePem(one: string | undefined, other: string): boolean {
  return other !== '' && one?.trim() === other.trim()
}

function newRow(ID: string): CaProviderState {
  return { ID, PrivateKey: '', RootCert: '', IntermediateCert: '', CreateIndex: 0, ModifyIndex: 0 }
}

/**
 * The ID of the provider's state row. Consul 1.8 omits the key type from the ID, and later versions migrate such a row.
 * So the legacy ID is used whenever its row is absent or holds a key of the configured type.
 */
function rowId(settings: CaSettings, isPrimary: boolean, rowOf: (id: string) => CaProviderState | undefined): string {
  const { privateKey, certificate, keyType, keyBits } = settings
  const [legacyId, currentId] = [
    `${privateKey},${certificate},${isPrimary}`,
    `${privateKey},${certificate},${keyType},${keyBits},${isPrimary}`,
  ].map((text) => createHash('sha256').update(text).digest('hex').match(/../g)!.join(':')) as [string, string]
  if (rowOf(currentId) !== undefined) return currentId
  const key = rowOf(legacyId)?.PrivateKey ?? ''
  return key === '' || privateKey !== '' || isOfKind(createPrivateKey(key), keyType, keyBits) ? legacyId : currentId
}

function isOfKind(key: KeyObject, type: string, bits: number): boolean {
  return key.asymmetricKeyType === type && bitsOf(key) === bits
}
