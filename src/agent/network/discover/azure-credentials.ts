/**
 * Access tokens for Azure Resource Manager: a client secret, a certificate, workload identity or a managed identity.
 * The variables are those of go-discover and the Azure SDKs.
 */
import { createHash, randomUUID, X509Certificate } from 'node:crypto'
import { messageOf } from '../../../base/message-of.ts'
import { type ApiRequest, formPost, METADATA, percentEncode, requestToken, urlOf, withScheme } from './api.ts'
import { readRequiredFile, readTokenFile } from './files.ts'
import { signAssertion } from './jwt.ts'
import type { ProviderArgs, ProviderDeps } from './provider.ts'

export interface AzureCloud {
  /** The URL of Resource Manager. */
  api: string
  /** The URL of Entra ID. */
  authority: string
  /** The audience of access tokens. */
  resource: string
}

const CLOUDS = new Map([
  ['AZUREPUBLICCLOUD', { api: 'management.azure.com', authority: 'login.microsoftonline.com' }],
  ['AZUREUSGOVERNMENTCLOUD', { api: 'management.usgovcloudapi.net', authority: 'login.microsoftonline.us' }],
  ['AZURECHINACLOUD', { api: 'management.chinacloudapi.cn', authority: 'login.chinacloudapi.cn' }],
])
const IMDS = 'http://169.254.169.254'
const JWT_BEARER = 'urn:ietf:params:oauth:client-assertion-type:jwt-bearer'

export function azureCloud(args: ProviderArgs, { env }: Pick<ProviderDeps, 'env'>): AzureCloud {
  const name = (env.AZURE_ENVIRONMENT || 'AzurePublicCloud').toUpperCase()
  // `AzureCloud` is the name in the Azure CLI.
  const cloud = CLOUDS.get(name === 'AZURECLOUD' ? 'AZUREPUBLICCLOUD' : name) ?? CLOUDS.get(`${name}CLOUD`)
  if (cloud === undefined) {
    throw new Error('AZURE_ENVIRONMENT must be AzureCloud, AzurePublicCloud, AzureUSGovernmentCloud or AzureChinaCloud')
  }
  return {
    api: withScheme(args.endpoint || cloud.api, 'https'),
    authority: withScheme(env.AZURE_AUTHORITY_HOST || cloud.authority, 'https'),
    resource: env.AZURE_AD_RESOURCE || `https://${cloud.api}/`,
  }
}

export async function azureToken(args: ProviderArgs, cloud: AzureCloud, deps: ProviderDeps): Promise<string> {
  const { env } = deps
  const given = {
    tenant: args.tenant_id || env.ARM_TENANT_ID,
    client: args.client_id || env.ARM_CLIENT_ID,
    secret: args.secret_access_key || env.ARM_CLIENT_SECRET,
  }
  // As in go-discover, an incomplete set is ignored.
  const { tenant, client, secret } = Object.values(given).every(Boolean)
    ? given
    : { tenant: env.AZURE_TENANT_ID, client: env.AZURE_CLIENT_ID, secret: env.AZURE_CLIENT_SECRET }
  if (!tenant || !client) return managedIdentityToken(cloud, deps)

  const url = urlOf(cloud.authority, `/${percentEncode(tenant)}/oauth2/v2.0/token`)
  const common = { grant_type: 'client_credentials', client_id: client, scope: `${cloud.resource}/.default` }
  const request = (proof: Record<string, string>) => requestToken(formPost(url, { ...common, ...proof }), deps)
  if (secret) {
    deps.hide(secret)
    return request({ client_secret: secret })
  }
  const certificate = env.AZURE_CLIENT_CERTIFICATE_PATH || env.AZURE_CERTIFICATE_PATH
  const assertion = certificate
    ? await certificateAssertion(certificate, client, url, deps)
    : env.AZURE_FEDERATED_TOKEN_FILE && (await readTokenFile(env.AZURE_FEDERATED_TOKEN_FILE, deps))
  if (!assertion) return managedIdentityToken(cloud, deps)
  return request({ client_assertion_type: JWT_BEARER, client_assertion: assertion })
}

async function certificateAssertion(path: string, client: string, url: string, deps: ProviderDeps): Promise<string> {
  const pem = await readRequiredFile(path)
  let x5t: string
  try {
    x5t = createHash('sha1').update(new X509Certificate(pem).raw).digest('base64url')
  } catch {
    throw new Error(`${path} has no certificate in PEM format; convert a PKCS #12 file with "openssl pkcs12 -nodes"`)
  }
  return signAssertion(pem, { x5t }, { aud: url, iss: client, sub: client, jti: randomUUID() }, deps)
}

async function managedIdentityToken({ resource }: AzureCloud, deps: ProviderDeps): Promise<string> {
  try {
    return await requestToken({ ...METADATA, ...managedIdentityRequest(resource, deps) }, deps)
  } catch (error) {
    throw new Error(`no complete set of client credentials, and no managed identity: ${messageOf(error)}`)
  }
}

function managedIdentityRequest(resource: string, { env, hide }: ProviderDeps): ApiRequest {
  const query = { resource, client_id: env.AZURE_CLIENT_ID }
  // App Service and Container Apps.
  if (env.IDENTITY_ENDPOINT && env.IDENTITY_HEADER) {
    hide(env.IDENTITY_HEADER)
    const url = urlOf(env.IDENTITY_ENDPOINT, '', { 'api-version': '2019-08-01', ...query })
    return { url, headers: { 'X-IDENTITY-HEADER': env.IDENTITY_HEADER } }
  }
  const service = env.AZURE_POD_IDENTITY_AUTHORITY_HOST || IMDS
  return {
    url: urlOf(service, '/metadata/identity/oauth2/token', { 'api-version': '2018-02-01', ...query }),
    headers: { Metadata: 'true' },
    // While the service is being updated.
    isTransient: (status) => status === 404 || status === 410,
  }
}
