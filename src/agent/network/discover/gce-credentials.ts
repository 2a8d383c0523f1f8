/** Google's Application Default Credentials. Sources: AIP-4110 to AIP-4117. */
import { join } from 'node:path'
import { messageOf } from '../../../base/message-of.ts'
import { type ApiRequest, formPost, METADATA, requestText, requestToken, urlOf, withScheme } from './api.ts'
import { homeOf, readOptionalFile, readRequiredFile } from './files.ts'
import { fieldAt, parseJson, stringAt, stringsAt } from './json.ts'
import { signAssertion } from './jwt.ts'
import type { ProviderDeps } from './provider.ts'

const TOKEN_URL = 'https://oauth2.googleapis.com/token'
/** The address of metadata.google.internal, which needs no working DNS. */
const METADATA_HOST = '169.254.169.254'
const READ_ONLY = 'https://www.googleapis.com/auth/compute.readonly'
/** The scope that token exchange and impersonation need. */
const CLOUD_PLATFORM = 'https://www.googleapis.com/auth/cloud-platform'

function metadataRequest(path: string, { env }: ProviderDeps): ApiRequest {
  const url = urlOf(withScheme(env.GCE_METADATA_HOST || METADATA_HOST, 'http'), `/computeMetadata/v1/${path}`)
  return { ...METADATA, url, headers: { 'Metadata-Flavor': 'Google' } }
}

export async function metadataProject(deps: ProviderDeps): Promise<string> {
  try {
    return (await requestText(metadataRequest('project/project-id', deps), deps)).trim()
  } catch (error) {
    throw new Error(`project_name is not set, and the metadata server failed: ${messageOf(error)}`)
  }
}

/** @param file takes precedence over the default locations */
export async function googleToken(file: string | undefined, deps: ProviderDeps): Promise<string> {
  const named = file || deps.env.GOOGLE_APPLICATION_CREDENTIALS
  const path = named || join(gcloudDirectory(deps), 'application_default_credentials.json')
  const text = await (named ? readRequiredFile : readOptionalFile)(path)
  if (text !== undefined) return tokenOf(parseJson(text, path), READ_ONLY, deps)
  try {
    return await requestToken(metadataRequest('instance/service-accounts/default/token', deps), deps)
  } catch (error) {
    throw new Error(`no credentials file, and the metadata server failed: ${messageOf(error)}`)
  }
}

function gcloudDirectory(deps: ProviderDeps): string {
  const { CLOUDSDK_CONFIG, APPDATA } = deps.env
  return CLOUDSDK_CONFIG || join(APPDATA || join(homeOf(deps), '.config'), 'gcloud')
}

async function tokenOf(file: unknown, scope: string, deps: ProviderDeps): Promise<string> {
  const field = (name: string) => stringAt(file, name)
  const url = field('token_uri') || TOKEN_URL
  switch (field('type')) {
    case 'service_account': {
      const claims = { iss: field('client_email'), aud: url, scope }
      const assertion = await signAssertion(field('private_key'), { kid: field('private_key_id') }, claims, deps)
      return requestToken(formPost(url, { grant_type: 'urn:ietf:params:oauth:grant-type:jwt-bearer', assertion }), deps)
    }
    case 'authorized_user': {
      const secrets = { client_secret: field('client_secret'), refresh_token: field('refresh_token') }
      for (const secret of Object.values(secrets)) deps.hide(secret)
      const fields = { grant_type: 'refresh_token', client_id: field('client_id'), ...secrets }
      return requestToken(formPost(url, fields), deps)
    }
    case 'external_account': {
      const token = await exchange(file, deps)
      return field('service_account_impersonation_url') === '' ? token : impersonate(file, token, scope, deps)
    }
    case 'impersonated_service_account':
      return impersonate(file, await tokenOf(fieldAt(file, 'source_credentials'), CLOUD_PLATFORM, deps), scope, deps)
    default:
      throw new Error(`credentials of type "${field('type')}" are not supported`)
  }
}

/** Workload identity federation: exchanges another issuer's token (RFC 8693). */
async function exchange(file: unknown, deps: ProviderDeps): Promise<string> {
  const fields = {
    grant_type: 'urn:ietf:params:oauth:grant-type:token-exchange',
    requested_token_type: 'urn:ietf:params:oauth:token-type:access_token',
    audience: stringAt(file, 'audience'),
    scope: CLOUD_PLATFORM,
    subject_token_type: stringAt(file, 'subject_token_type'),
    subject_token: await subjectToken(fieldAt(file, 'credential_source'), deps),
  }
  deps.hide(fields.subject_token)
  return requestToken(formPost(stringAt(file, 'token_url'), fields), deps)
}

async function subjectToken(source: unknown, deps: ProviderDeps): Promise<string> {
  const [path, url] = [stringAt(source, 'file'), stringAt(source, 'url')]
  if ((path === '' && url === '') || stringAt(source, 'environment_id') !== '') {
    throw new Error('credential_source must be a file or a URL; AWS and executable sources are not supported')
  }
  const names = Object.keys(fieldAt(source, 'headers') ?? {})
  const headers = Object.fromEntries(names.map((name) => [name, stringAt(source, 'headers', name)]))
  const text = path === '' ? await requestText({ url, headers }, deps) : await readRequiredFile(path)
  if (stringAt(source, 'format', 'type') !== 'json') return text.trim()
  return stringAt(parseJson(text, 'the subject token'), stringAt(source, 'format', 'subject_token_field_name'))
}

function impersonate(file: unknown, token: string, scope: string, deps: ProviderDeps): Promise<string> {
  const url = stringAt(file, 'service_account_impersonation_url')
  const headers = { Authorization: `Bearer ${token}`, 'Content-Type': 'application/json' }
  const body = JSON.stringify({ scope: [scope], delegates: stringsAt(file, 'delegates') })
  return requestToken({ method: 'POST', url, headers, body }, deps, 'accessToken')
}
