/** An operator's settings that weaken a secured cluster. Those that open it are refused, and the others get a warning. */
import type { RuntimeConfig } from '../../agent/config/runtime.ts'
import { socketPath } from '../../base/net/host-port.ts'
import type { ConfigDirectory } from './config-directory.ts'
import type { Draft } from './config-text.ts'

const VAULT_DIRS = 'proconsul.vault_credential_dirs'

/** The defaults of these keys are secure, so they are not written. */
const INSECURE_SETTINGS: Draft = {
  encrypt_verify_incoming: false,
  encrypt_verify_outgoing: false,
  'acl.down_policy': 'allow',
}

export function refuseInsecure(existing: ConfigDirectory): void {
  for (const [key, value] of Object.entries(INSECURE_SETTINGS))
    if (existing.get(key) === value) throw new Error(`${existing.quote(key)}, which is not secure: remove that setting`)
}

const isLocal = (address: string) =>
  address.startsWith('127.') || address === '::1' || socketPath(address) !== undefined

/** The key that makes a server found a cluster alone. */
export function bootstrapKey(existing: ConfigDirectory): string | undefined {
  if (existing.get('bootstrap') === true) return 'bootstrap'
  return existing.get('bootstrap_expect') === 1 ? 'bootstrap_expect' : undefined
}

/** @param config with the new files */
export function risksOf(existing: ConfigDirectory, config: RuntimeConfig): string[] {
  const risks: string[] = []
  const warn = (key: string, effect: string) => risks.push(`${existing.quote(key)}, so ${effect}`)
  const isExposed = (listener: 'http' | 'https' | 'grpc') =>
    config.ports[listener] >= 0 && !config.addresses[listener].every(isLocal)

  for (const listener of ['http', 'grpc'] as const) {
    const key = `addresses.${listener}`
    const effect = `tokens sent to port ${config.ports[listener]} cross the network without TLS`
    if (isExposed(listener)) warn(existing.isSet(key) ? key : 'client_addr', `${effect}: set ${key} to "127.0.0.1"`)
  }
  const isApiOpen = isExposed('http') || (isExposed('https') && !config.tls.https.verifyIncoming)
  if (isApiOpen && existing.isSet('acl.tokens.default'))
    risks.push(`${existing.origin('acl.tokens.default')}, so anyone who can reach the API has that token's permissions`)
  if (config.enableScriptChecks)
    warn(
      'enable_script_checks',
      'a token that may register a check can run commands here: prefer enable_local_script_checks',
    )
  for (const block of ['defaults', 'internal_rpc', 'https', 'grpc']) {
    const key = `tls.${block}.tls_min_version`
    if (['TLSv1_0', 'TLSv1_1'].includes(String(existing.get(key)))) warn(key, 'obsolete versions of TLS are allowed')
  }
  if (config.server && config.connect.vaultCredentialDirs.length > 0)
    warn(VAULT_DIRS, "operator:write can obtain those files, and a login with this server's AWS credentials")
  const bootstrap = bootstrapKey(existing)
  if (bootstrap !== undefined) warn(bootstrap, 'this server can start a second cluster if it loses its data: remove it')
  return risks
}
