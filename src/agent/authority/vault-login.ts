/**
 * What an auth method of Vault wants to know of whoever logs in there: where, and what to say. Files are read anew each time,
 * since others renew them. Source: Consul's agent/connect/ca/provider_vault_auth*.go.
 */
import { ConsulError } from '../../model/errors.ts'
import type { VaultLogin } from './vault-settings.ts'

const ACCOUNT_TOKEN = '/var/run/secrets/kubernetes.io/serviceaccount/token'
/** They take a name in the path. */
const BY_NAME: Record<string, string> = {
  ...{ ldap: 'username', userpass: 'username', okta: 'username', radius: 'username' },
  oci: 'role',
}
/** They take what `params` say as it is. */
const AS_GIVEN = new Set(['cf', 'github', 'kerberos', 'cert'])
/** They sign with the credentials of a cloud, whose libraries we do not bring. */
const OF_CLOUDS = new Set(['aws', 'azure', 'gcp', 'alicloud'])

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
  return {}
}

/** Rejects with ConsulError for an unsupported method or a missing parameter. */
export async function loginRequest(login: VaultLogin, read: (path: string) => Promise<string>): Promise<LoginRequest> {
  const { type, mount, params } = login
  const path = `auth/${mount}/login`
  const text = (name: string) => textOf(params, name)
  const files = credentialFiles(login)
  const isInline = Object.keys(files).length === 0
  const contentOf = async (name: string) => {
    if (!files[name]) throw refused(`missing '${name}' value`)
    return (await read(files[name])).trim()
  }
  if (Object.hasOwn(BY_NAME, type)) {
    const name = BY_NAME[type]!
    if (text(name) === '') throw refused(`failed to get '${name}' from auth method params`)
    return { path: `${path}/${text(name)}`, data: params }
  }
  if (AS_GIVEN.has(type)) return { path, data: params }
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
    case 'token':
      throw refused("'token' is no auth method here: give the token itself, as Token")
    default:
      throw refused(`auth method "${type}" is not ${OF_CLOUDS.has(type) ? 'built yet in Proconsul' : 'supported'}`)
  }
}

function textOf(params: VaultLogin['params'], name: string): string {
  const value = params[name]
  return typeof value === 'string' ? value.trim() : ''
}

function refused(why: string): ConsulError {
  return new ConsulError('refused', why)
}
