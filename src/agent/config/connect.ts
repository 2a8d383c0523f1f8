/**
 * The `connect` block: whether the mesh is on, and what the first leader is told of its certificate authority. Settings
 * of the authority go by the names that Consul's API has for them (`LeafCertTTL`), whichever a file uses.
 * Sources: agent/config/builder.go, runtime.go (ConnectCAConfiguration).
 */
import { isAbsolute } from 'node:path'
import { uuidFault } from '../../base/uuid.ts'
import { type Setting, type Settings, settingAt } from './decode.ts'
import type { Reader } from './reader.ts'

export interface ConnectConfig {
  enabled: boolean
  /** `consul`, `vault` or `aws-pca`. */
  caProvider: string
  /** What was said of the authority, and nothing else: defaults are the provider's. */
  caConfig: Record<string, unknown>
  /** The cluster's id in its trust domain; '' where the first leader makes one. */
  clusterId: string
  /** The directories from which a CA configuration that is set through the API may read files. */
  vaultCredentialDirs: readonly string[]
}

const API_NAMES = new Map(
  `PrivateKey RootCert IntermediateCertTTL Address Token RootPKIPath RootPKINamespace IntermediatePKIPath
  IntermediatePKINamespace CAFile CAPath CertFile KeyFile TLSServerName TLSSkipVerify ExistingARN DeleteOnExit LeafCertTTL
  CSRMaxPerSecond CSRMaxConcurrent PrivateKeyType PrivateKeyBits RootCertTTL`
    .split(/\s+/)
    .map((name) => [fileName(name), name]),
)

/** `LeafCertTTL` as files write it: `leaf_cert_ttl`. */
function fileName(apiName: string): string {
  return apiName.replace(/([a-z])(?=[A-Z])|([A-Z])(?=[A-Z][a-z])/g, '$1$2_').toLowerCase()
}

/** What is wrong goes to `problems`. */
export function buildConnect(settings: Settings, read: Reader, problems: string[]): ConnectConfig {
  const given = (settings.connect ?? {}) as Settings
  // Both live on its authority.
  const isNeeded = ['auto_encrypt.allow_tls', 'auto_config.enabled'].some((key) => settingAt(settings, key) === true)
  const caConfig = apiNames((given.ca_config ?? {}) as Settings)
  const clusterId = caConfig.cluster_id ?? ''
  if (typeof clusterId !== 'string') problems.push('connect.ca_config: cluster_id must be text')
  else if (clusterId !== '' && uuidFault(clusterId) !== undefined) {
    problems.push('connect.ca_config: cluster_id must be a UUID')
  }
  const vaultCredentialDirs = read.list('proconsul.vault_credential_dirs')
  if (!vaultCredentialDirs.every(isAbsolute)) problems.push('proconsul.vault_credential_dirs: paths must be absolute')
  return {
    enabled: given.enabled === true || isNeeded,
    caProvider: typeof given.ca_provider === 'string' && given.ca_provider !== '' ? given.ca_provider : 'consul',
    caConfig,
    clusterId: String(clusterId),
    vaultCredentialDirs,
  }
}

/** At every depth; a name of the API wins over its other spelling. */
function apiNames(given: Settings): Settings {
  const out: Settings = {}
  for (const [key, value] of Object.entries(given)) {
    const name = API_NAMES.get(key.toLowerCase()) ?? key
    if (name === key || !Object.hasOwn(given, name)) out[name] = withApiNames(value)
  }
  return out
}

function withApiNames(value: Setting): Setting {
  if (Array.isArray(value)) return value.map(withApiNames)
  return typeof value === 'object' ? apiNames(value) : value
}
