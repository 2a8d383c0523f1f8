/**
 * An authority whose keys lie in Vault and never leave it: one of its places has the root, another signs leaves by a certificate
 * of that. Source: Consul's agent/connect/ca/provider_vault.go.
 */
import { randomInt, X509Certificate } from 'node:crypto'
import { formatGoDuration } from '../../base/go-duration.ts'
import { messageOf } from '../../base/message-of.ts'
import { type Millis, NANOS_PER_MS } from '../../base/units.ts'
import { trustDomainOf } from '../../core/mesh/ids.ts'
import type { Certifier } from '../../host/x509/certifier.ts'
import type { CaConfiguration } from '../../model/connect-ca.ts'
import { ConsulError } from '../../model/errors.ts'
import type { Provider } from './provider.ts'
import { openVault, type VaultClientDeps } from './vault-client.ts'
import type { VaultData } from './vault-connection.ts'
import { type VaultPlace, vaultSettings } from './vault-settings.ts'

export interface VaultParts extends VaultClientDeps {
  certifier: Certifier
  isPrimary: boolean
}

/** Under which leaves are signed: real servers use the same. */
const ROLE = 'leaf-cert'

const NOT_SELF_ISSUED =
  'Vault cannot cross-sign the new CA certificate, since it is an intermediate and not self-issued. ' +
  'ForceWithoutCrossSigning (-force-without-cross-signing) rotates without; services may then fail until they have the new roots'
const SAME_SUBJECT =
  'The new root has the subject of the previous one: peers that use OpenSSL reject new certificates until they have the new roots. ' +
  'Give each root its own common name'

const span = (ms: Millis) => formatGoDuration(ms * NANOS_PER_MS)

/** Rejects when Vault cannot be set up. */
export async function vaultProvider(parts: VaultParts, configuration: CaConfiguration): Promise<Provider> {
  const { certifier, isPrimary, env, log } = parts
  const settings = vaultSettings(configuration, env)
  const { root, intermediate, rootMs, intermediateMs, leafMs, keyType, keyBits } = settings
  const vault = await openVault(settings, parts)
  const uri_sans = `spiffe://${trustDomainOf(configuration.ClusterID)}`
  const key = { key_type: keyType, key_bits: keyBits }

  /** @returns "" for a place that has no certificate yet, undefined for one that there is not */
  const certificateAt = async (place: VaultPlace) => (await vault.text(place, 'ca/pem'))?.trim()

  const mounts = ({ namespace }: VaultPlace) => ({ namespace, path: 'sys/mounts/' })
  const nameOf = ({ path }: VaultPlace) => path.replace(/\/$/, '')

  async function setUp(): Promise<void> {
    const config = { max_lease_ttl: span(intermediateMs) }
    if ((await certificateAt(intermediate)) === undefined) {
      const wish = { type: 'pki', description: 'intermediate CA backend for Consul Connect', config }
      await vault.write(mounts(intermediate), nameOf(intermediate), wish)
    } else {
      await vault.write(mounts(intermediate), `${nameOf(intermediate)}/tune`, config).catch((error: unknown) => {
        // Whoever gives Consul no right to it has chosen the times himself.
        log.debug('Failed to tune Intermediate PKI mount', { path: intermediate.path, error: messageOf(error) })
      })
    }
    await vault.write(intermediate, `roles/${ROLE}`, {
      ...{ allow_any_name: true, allowed_uri_sans: 'spiffe://*', key_type: 'any', max_ttl: span(leafMs) },
      ...{ no_store: true, require_cn: false },
    })
    const tidy = { enabled: true, tidy_expired_issuers: true }
    await vault.write(intermediate, 'config/auto-tidy', tidy).catch((error: unknown) => {
      const fields = { path: intermediate.path, reason: messageOf(error) }
      log.info("Unable to enable Vault's auto-tidy feature for expired issuers", fields)
    })
  }

  /** A new key for leaves. @param sign has the request signed */
  async function renewSigning(sign: (request: string) => Promise<string>): Promise<string> {
    const wish = { common_name: commonName(configuration.ClusterID, isPrimary), uri_sans, ...key }
    const made = await vault.write(intermediate, 'intermediate/generate/internal', wish)
    const certificate = await sign(textOf(made, 'csr'))
    const imported = await vault.write(intermediate, 'intermediate/set-signed', { certificate })
    await preferIssuer(imported, made.key_id)
    return `${await certificateAt(intermediate)}\n`
  }

  /** From version 1.11 on Vault keeps several, and goes on signing with the first. */
  async function preferIssuer({ mapping }: VaultData, keyId: unknown): Promise<void> {
    if (typeof mapping !== 'object' || mapping === null) return
    const next = Object.entries(mapping).find(([, its]) => its === keyId)?.[0]
    if (next === undefined) throw new ConsulError('refused', `Vault has not taken the key ${String(keyId)}`)
    const issuers = await vault.read(intermediate, 'config/issuers')
    const former = String(issuers.default ?? '')
    if (former === next) return
    await vault.write(intermediate, 'config/issuers', { ...issuers, default: next })
    if (former === '') return
    try {
      const { key_id } = await vault.read(intermediate, `issuer/${former}`)
      await vault.delete(intermediate, `issuer/${former}`)
      await vault.delete(intermediate, `key/${String(key_id)}`)
    } catch (error) {
      const fields = { prev_issuer_id: former, error: messageOf(error) }
      log.warn('Could not delete previous issuer: delete it in Vault, or the list of them grows', fields)
    }
  }

  const signedByRoot = async (csr: string, more: VaultData = {}) => {
    const wish = { csr, use_csr_values: true, format: 'pem_bundle', ttl: span(intermediateMs), ...more }
    return textOf(await vault.write(root, 'root/sign-intermediate', wish), 'certificate')
  }

  const factsOf = (pem: string) => certifier.make('factsOf', `${pem}\n`)

  async function externalRoot() {
    const certificate = await certificateAt(root)
    return certificate ? factsOf((await vault.text(root, 'ca_chain'))?.trim() || certificate) : undefined
  }

  async function createRoot() {
    if ((await certificateAt(root)) === undefined) {
      const config = { max_lease_ttl: span(rootMs), default_lease_ttl: span(rootMs) }
      await vault.write(mounts(root), nameOf(root), {
        type: 'pki',
        description: 'root CA backend for Consul Connect',
        config,
      })
    }
    const wish = { common_name: commonName(configuration.ClusterID, isPrimary), uri_sans, ...key }
    return factsOf(textOf(await vault.write(root, 'root/generate/internal', wish), 'certificate'))
  }

  /** The path under which a root signs. After a rotation inside Vault, the previous root is no longer the default issuer. */
  async function issuerPath(certificate: string): Promise<string> {
    const { id } = await certifier.make('factsOf', certificate)
    const isWanted = async (pem: unknown) => !!pem && (await certifier.make('factsOf', String(pem))).id === id
    if (await isWanted(await certificateAt(root))) return 'root'
    const { keys } = await vault.read(root, 'issuers?list=true')
    for (const issuer of Array.isArray(keys) ? keys : []) {
      if (await isWanted((await vault.read(root, `issuer/${issuer}/json`)).certificate)) return `issuer/${issuer}`
    }
    throw new ConsulError('refused', `the active root is not among the issuers of ${root.path} in Vault`)
  }

  try {
    await setUp()
  } catch (error) {
    vault.stop()
    throw error
  }
  return {
    externalRoot,
    root: async () => (await externalRoot()) ?? createRoot(),
    signing: async () => {
      const found = await certificateAt(intermediate)
      return found ? `${found}\n` : ''
    },
    makeSigning: () => renewSigning(signedByRoot),
    async signLeaf(csr) {
      const signed = await vault.write(intermediate, `sign/${ROLE}`, { csr, ttl: span(leafMs) })
      return certifier.make('factsOf', `${textOf(signed, 'certificate')}\n`)
    },
    signAuthority: async (csr) => `${await signedByRoot(csr, { max_path_length: 0 })}\n`,
    async crossSign(certificate, by) {
      const next = new X509Certificate(certificate)
      if (next.issuer !== next.subject) throw new ConsulError('refused', NOT_SELF_ISSUED)
      // Vault gives the result its own key as authority key ID, so that OpenSSL takes it for self-signed.
      if (next.subject === new X509Certificate(by).subject) log.warn(SAME_SUBJECT)
      const path = `${await issuerPath(by)}/sign-self-issued`
      const signed = await vault.write(root, path, { certificate: next.toString() })
      return `${textOf(signed, 'certificate')}\n`
    },
    renew: (_, sign) => renewSigning(sign),
    async forget(next) {
      vault.stop()
      const isUsed = next?.Provider === 'vault' && vaultSettings(next).intermediate.path === intermediate.path
      if (!isUsed) await vault.delete(mounts(intermediate), nameOf(intermediate))
    },
    stop: vault.stop,
  }
}

function textOf(data: VaultData, name: string): string {
  const found = data[name]
  if (typeof found === 'string' && found !== '') return found.trim()
  throw new ConsulError('refused', `Vault's answer has no ${name}`)
}

/** As of other authorities: some versions of Vault keep certificates by their names. */
function commonName(clusterId: string, isPrimary: boolean): string {
  const own = Array.from({ length: 8 }, () => randomInt(36).toString(36)).join('')
  return `${isPrimary ? 'pri' : 'sec'}-${own}.vault.ca.${clusterId.slice(0, 8)}.consul`
}
