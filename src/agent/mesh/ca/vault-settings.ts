/**
 * Parses the configuration of the Vault CA provider. Source: Consul's agent/connect/ca/provider_vault.go
 * (ParseVaultCAConfig).
 */
import { isDeepStrictEqual } from 'node:util'
import { type CaSettings, caSettings } from '../../../core/leader/ca-settings.ts'
import { ConsulError } from '../../../model/errors.ts'
import type { CaConfiguration } from '../../../model/mesh/connect-ca.ts'

export interface VaultSettings extends CaSettings {
  address: string
  namespace: string
  /** Exactly one of `token` and `login` is set. */
  token: string
  login: VaultLogin | undefined
  /**
   * The PKI mounts of the root and the intermediate. Paths end with a slash. Only the primary datacenter uses the
   * root's.
   */
  root: VaultMount
  intermediate: VaultMount
  tls: { caFile: string; caPath: string; certFile: string; keyFile: string; serverName: string; skipVerify: boolean }
}

export interface VaultMount {
  namespace: string
  path: string
}

export interface VaultLogin {
  type: string
  mount: string
  params: Readonly<Record<string, unknown>>
}

const DEFAULT_ADDRESS = 'https://127.0.0.1:8200'

export type Environment = Readonly<Record<string, string | undefined>>

/**
 * `VAULT_TOKEN` is not used: the configuration could send it to any address.
 * @throws ConsulError
 */
export function vaultSettings(
  configuration: Pick<CaConfiguration, 'Config'>,
  env: Environment = {},
  isPrimary = false,
): VaultSettings {
  const common = caSettings(configuration)
  const raw = withLowerCaseKeys(configuration.Config ?? {})
  const text = (name: string) => String(raw.get(name) ?? '')
  const namespace = text('namespace') || (env.VAULT_NAMESPACE ?? '')
  const mount = (what: string, name: string, ownNamespace: string, isNeeded = true): VaultMount => {
    const path = text(name).replace(/^\/+/, '')
    if (path === '' && isNeeded) throw new ConsulError('refused', `must provide a valid path ${what} PKI backend`)
    return { namespace: text(ownNamespace) || namespace, path: path.endsWith('/') ? path : `${path}/` }
  }
  const token = text('token')
  const login = loginOf(raw.get('authmethod') ?? raw.get('auth_method'))
  if (token === '' && login === undefined) {
    throw new ConsulError('refused', 'must provide a Vault token or configure a Vault auth method')
  }
  if (token !== '' && login !== undefined) {
    throw new ConsulError('refused', 'only one of Vault token or Vault auth method can be provided, but not both')
  }
  return {
    ...common,
    token,
    login,
    address: text('address') || env.VAULT_ADDR || DEFAULT_ADDRESS,
    namespace,
    root: mount('to a root', 'rootpkipath', 'rootpkinamespace', isPrimary),
    intermediate: mount('for the intermediate', 'intermediatepkipath', 'intermediatepkinamespace'),
    tls: {
      caFile: text('cafile'),
      caPath: text('capath'),
      certFile: text('certfile'),
      keyFile: text('keyfile'),
      serverName: text('tlsservername'),
      skipVerify: text('tlsskipverify').toLowerCase() === 'true',
    },
  }
}

/** Undefined for another provider's configuration, or an invalid one. */
export function validVaultSettings(
  configuration: CaConfiguration | undefined,
  env: Environment,
): VaultSettings | undefined {
  try {
    return configuration?.Provider === 'vault' ? vaultSettings(configuration, env) : undefined
  } catch {
    return undefined
  }
}

/**
 * A mount keeps its root, so another key needs another mount. As in Consul, a default may be replaced: it says nothing
 * about a root that was created in Vault by hand.
 * @throws ConsulError
 */
export function checkRootKeyKept(before: CaConfiguration, next: CaConfiguration, env: Environment): void {
  const [was, is] = [validVaultSettings(before, env), validVaultSettings(next, env)]
  if (!was || !is || was.address !== is.address || !isDeepStrictEqual(was.root, is.root)) return
  const defaults = caSettings({ Config: {} })
  for (const [name, field] of Object.entries({ PrivateKeyType: 'keyType', PrivateKeyBits: 'keyBits' } as const)) {
    if (was[field] === defaults[field] || was[field] === is[field]) continue
    const reason = `cannot update the ${name} field without changing RootPKIPath`
    throw new ConsulError('refused', `new configuration is incompatible with previous configuration: ${reason}`)
  }
}

function withLowerCaseKeys(raw: object): Map<string, unknown> {
  return new Map(Object.entries(raw).map(([name, value]) => [name.toLowerCase(), value]))
}

function loginOf(raw: unknown): VaultLogin | undefined {
  if (typeof raw !== 'object' || raw === null) return undefined
  const fields = withLowerCaseKeys(raw)
  const type = String(fields.get('type') ?? '')
  const params = fields.get('params')
  return {
    type,
    mount: String(fields.get('mountpath') ?? fields.get('mount_path') ?? '') || type,
    params: typeof params === 'object' && params !== null ? { ...params } : {},
  }
}
