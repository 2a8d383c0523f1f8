/** Alibaba Cloud's credential chain, with the variables and files of its SDKs and CLI. */

import { join } from 'node:path'
import { messageOf } from '../../../base/message-of.ts'
import { iniSection } from '../../../base/text/ini.ts'
import { type AliyunCredentials, isThrottled, signedRequest, timestampOf } from './aliyun-request.ts'
import { formPost, METADATA, percentEncode, requestJson, requestText, urlOf, withScheme } from './api.ts'
import { homeOf, readOptionalFile, readRequiredFile, readTokenFile } from './files.ts'
import { fieldAt, listAt, parseJson, stringAt } from './json.ts'
import type { ProviderArgs, ProviderDeps } from './provider.ts'

const METADATA_HOST = '100.100.100.200'
const STS_VERSION = '2015-04-01'
const SESSION = 'proconsul'

const isTrue = (value: string | undefined) => value?.toLowerCase() === 'true'

export async function aliyunCredentials(args: ProviderArgs, deps: ProviderDeps): Promise<AliyunCredentials> {
  if (!args.access_key_id !== !args.access_key_secret) {
    throw new Error('access_key_id and access_key_secret must be set together')
  }
  const profile = await findProfile(args, deps)
  // The CLI's configuration and the SDKs' file have different names for the same things.
  const field = (...names: string[]) => names.map((name) => stringAt(profile, name)).find(Boolean) ?? ''
  const key = {
    id: field('access_key_id'),
    secret: field('access_key_secret'),
    token: field('sts_token', 'security_token'),
  }
  hide(key, deps)
  const role = {
    RoleArn: field('ram_role_arn', 'role_arn'),
    RoleSessionName: field('ram_session_name', 'role_session_name') || SESSION,
  }
  const endpoint = stsEndpoint(args, deps)
  switch (field('mode', 'type')) {
    case 'AK':
    case 'access_key':
    case 'StsToken':
    case 'sts':
      return key
    case 'RamRoleArn':
    case 'ram_role_arn': {
      const query = { ...role, ExternalId: field('external_id') }
      const call = { endpoint, action: 'AssumeRole', version: STS_VERSION, query }
      return temporary(fieldAt(await requestJson(() => signedRequest(call, key, deps.host), deps), 'Credentials'), deps)
    }
    case 'OIDC':
    case 'oidc_role_arn': {
      const OIDCToken = await readTokenFile(field('oidc_token_file', 'oidc_token_file_path'), deps)
      const query = { Action: 'AssumeRoleWithOIDC', Version: STS_VERSION, Format: 'JSON' }
      const url = urlOf(endpoint, '/', { ...query, Timestamp: timestampOf(deps.host) })
      const request = formPost(url, { ...role, OIDCProviderArn: field('oidc_provider_arn'), OIDCToken })
      return temporary(fieldAt(await requestJson({ ...request, isTransient: isThrottled }, deps), 'Credentials'), deps)
    }
    case 'CredentialsURI':
      return temporary(await requestJson({ url: field('credentials_uri') }, deps), deps)
    case 'EcsRamRole':
    case 'ecs_ram_role':
      return instanceRole(field('ram_role_name', 'role_name'), args, deps).catch((error: unknown) => {
        throw new Error(`no access key, and no RAM role of the instance: ${messageOf(error)}`)
      })
    default:
      throw new Error(`profiles of type "${field('mode', 'type')}" are not supported`)
  }
}

/** Returns the first configured source, in the form of a CLI profile. */
async function findProfile(args: ProviderArgs, deps: ProviderDeps): Promise<unknown> {
  const variable = (name: string) => deps.env[`ALIBABA_CLOUD_${name}`]
  if (args.access_key_id)
    return { mode: 'AK', access_key_id: args.access_key_id, access_key_secret: args.access_key_secret }
  const key = { access_key_id: variable('ACCESS_KEY_ID'), access_key_secret: variable('ACCESS_KEY_SECRET') }
  if (Object.values(key).every(Boolean)) return { mode: 'AK', ...key, sts_token: variable('SECURITY_TOKEN') }
  const oidc = {
    ram_role_arn: variable('ROLE_ARN'),
    oidc_provider_arn: variable('OIDC_PROVIDER_ARN'),
    oidc_token_file: variable('OIDC_TOKEN_FILE'),
  }
  if (Object.values(oidc).every(Boolean))
    return { mode: 'OIDC', ...oidc, ram_session_name: variable('ROLE_SESSION_NAME') }
  const name = variable('PROFILE')
  const stored =
    (isTrue(variable('CLI_PROFILE_DISABLED')) ? undefined : await cliProfile(name, deps)) ??
    (await sdkProfile(variable('CREDENTIALS_FILE'), name || 'default', deps))
  if (stored !== undefined) return stored
  if (name) throw new Error(`the profile "${name}" of ALIBABA_CLOUD_PROFILE does not exist`)
  if (variable('CREDENTIALS_URI')) return { mode: 'CredentialsURI', credentials_uri: variable('CREDENTIALS_URI') }
  return { mode: 'EcsRamRole', ram_role_name: variable('ECS_METADATA') }
}

async function cliProfile(name: string | undefined, deps: ProviderDeps): Promise<unknown> {
  const path = join(homeOf(deps), '.aliyun', 'config.json')
  const file = parseJson((await readOptionalFile(path)) ?? '{}', path)
  return listAt(file, 'profiles').find((each) => stringAt(each, 'name') === (name || stringAt(file, 'current')))
}

/** Reads a section of an INI file. */
async function sdkProfile(path: string | undefined, name: string, deps: ProviderDeps): Promise<unknown> {
  const text = await (path
    ? readRequiredFile(path)
    : readOptionalFile(join(homeOf(deps), '.alibabacloud', 'credentials')))
  const fields = iniSection(text ?? '', name)
  return fields.size === 0 ? undefined : Object.fromEntries(fields)
}

function stsEndpoint(args: ProviderArgs, { env }: ProviderDeps): string {
  const region = env.ALIBABA_CLOUD_STS_REGION
  const regional = `${isTrue(env.ALIBABA_CLOUD_VPC_ENDPOINT_ENABLED) ? 'sts-vpc' : 'sts'}.${region}.aliyuncs.com`
  return withScheme(args.sts_endpoint || (region ? regional : 'sts.aliyuncs.com'), 'https')
}

async function instanceRole(name: string, args: ProviderArgs, deps: ProviderDeps): Promise<AliyunCredentials> {
  if (isTrue(deps.env.ALIBABA_CLOUD_ECS_METADATA_DISABLED))
    throw new Error('ALIBABA_CLOUD_ECS_METADATA_DISABLED is set')
  const service = withScheme(args.metadata_endpoint || METADATA_HOST, 'http')
  const ttl = { 'X-aliyun-ecs-metadata-token-ttl-seconds': '300' }
  const headers: Record<string, string> = {}
  try {
    const token = await requestText(
      { ...METADATA, method: 'PUT', url: urlOf(service, '/latest/api/token'), headers: ttl },
      deps,
    )
    deps.hide(token)
    headers['X-aliyun-ecs-metadata-token'] = token
  } catch (error) {
    // Unless the instance enforces tokens, the service also responds without one.
    if (isTrue(deps.env.ALIBABA_CLOUD_IMDSV1_DISABLED)) throw error
  }
  const url = urlOf(service, '/latest/meta-data/ram/security-credentials/')
  const role = name || (await requestText({ ...METADATA, url, headers }, deps)).trim()
  return temporary(await requestJson({ ...METADATA, url: url + percentEncode(role), headers }, deps), deps)
}

function temporary(body: unknown, deps: ProviderDeps): AliyunCredentials {
  const field = (name: string) => stringAt(body, name)
  const credentials = { id: field('AccessKeyId'), secret: field('AccessKeySecret'), token: field('SecurityToken') }
  if (Object.values(credentials).includes('')) throw new Error('the response has no temporary credentials')
  hide(credentials, deps)
  return credentials
}

function hide({ secret, token }: AliyunCredentials, deps: ProviderDeps): void {
  deps.hide(secret)
  deps.hide(token)
}
