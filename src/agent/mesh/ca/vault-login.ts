/**
 * Builds the login request for a Vault auth method. Credential files are read for each login, since other programs
 * rotate them. Source: Consul's agent/connect/ca/provider_vault_auth*.go.
 */
import { refused } from '../../../model/errors.ts'
import { type AwsLoginDeps, awsLoginData } from './vault-aws.ts'
import type { VaultLogin } from './vault-settings.ts'

const ACCOUNT_TOKEN = '/var/run/secrets/kubernetes.io/serviceaccount/token'
/** Methods that take a name in the login path, with the parameter that holds it. */
const NAME_IN_PATH: Record<string, string> = {
  ldap: 'username',
  userpass: 'username',
  okta: 'username',
  radius: 'username',
  oci: 'role',
}
/** Methods that take `params` unchanged. */
const PASSTHROUGH_METHODS = new Set(['cf', 'github', 'kerberos', 'cert'])
/** With one of these, the parameters of an `aws` method are a complete login. */
const AWS_PROOFS = ['identity', 'pkcs7', 'iam_http_request_method']
/** Methods of Consul's that are not implemented. */
const CLOUD_METHODS = new Set(['azure', 'gcp', 'alicloud'])

export interface LoginRequest {
  path: string
  data: Record<string, unknown>
}

/** The files that a login reads, by parameter name. Credentials that are given inline take precedence. */
export function credentialFiles({ type, params }: VaultLogin): Record<string, string> {
  const text = (name: string) => textOf(params, name)
  if (type === 'approle' && text('role_id') === '' && text('secret_id') === '') {
    return { role_id_file_path: text('role_id_file_path'), secret_id_file_path: text('secret_id_file_path') }
  }
  if (type === 'jwt' && text('jwt') === '') return { path: text('path') }
  if (type === 'kubernetes' && text('jwt') === '') return { token_path: text('token_path') || ACCOUNT_TOKEN }
  if (type === 'aws' && !AWS_PROOFS.some(text)) {
    return { filename: text('filename'), web_identity_token_file: text('web_identity_token_file') }
  }
  return {}
}

/** Whether a login may prove the server's own AWS identity, rather than one that its parameters supply. */
export function usesServerIdentity(login: VaultLogin | undefined): boolean {
  if (login?.type !== 'aws') return false
  const text = (name: string) => textOf(login.params, name)
  return !AWS_PROOFS.some(text) && (text('type') === 'ec2' || text('access_key') === '')
}

/** Rejects with ConsulError for an unsupported method or a missing parameter. */
export async function loginRequest(login: VaultLogin, deps: AwsLoginDeps): Promise<LoginRequest> {
  const { type, mount, params } = login
  const path = `auth/${mount}/login`
  const text = (name: string) => textOf(params, name)
  const files = credentialFiles(login)
  const isInline = Object.keys(files).length === 0
  const contentOf = async (name: string) => {
    if (!files[name]) throw refused(`missing '${name}' value`)
    return (await deps.read(files[name])).trim()
  }
  if (Object.hasOwn(NAME_IN_PATH, type)) {
    const name = NAME_IN_PATH[type]!
    if (text(name) === '') throw refused(`failed to get '${name}' from auth method params`)
    return { path: `${path}/${text(name)}`, data: params }
  }
  if (PASSTHROUGH_METHODS.has(type)) return { path, data: params }
  switch (type) {
    case 'approle': {
      if (isInline) return { path, data: params }
      const role_id = await contentOf('role_id_file_path')
      const secret_id = files.secret_id_file_path ? await contentOf('secret_id_file_path') : ''
      return { path, data: { role_id, ...(secret_id !== '' && { secret_id }) } }
    }
    case 'jwt':
    case 'kubernetes': {
      const role = text('role')
      if (role === '') throw refused("missing 'role' value")
      if (isInline) return { path, data: params }
      return { path, data: { role, jwt: await contentOf(type === 'jwt' ? 'path' : 'token_path') } }
    }
    case 'aws':
      return { path, data: isInline ? params : await awsLoginData(text, deps) }
    case 'token':
      throw refused("'token' is not supported as an auth method: set Token instead")
    default:
      throw refused(
        `auth method "${type}" is not ${CLOUD_METHODS.has(type) ? 'implemented yet in Proconsul' : 'supported'}`,
      )
  }
}

function textOf(params: VaultLogin['params'], name: string): string {
  const value = params[name]
  return typeof value === 'string' ? value.trim() : ''
}
