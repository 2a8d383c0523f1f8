/**
 * Builds the login data for Vault's AWS auth method. Source: Consul's agent/connect/ca/provider_vault_auth_aws.go, and
 * Vault's API reference.
 */
import { canonicalHeaderName } from '../../../base/go/header.ts'
import { messageOf } from '../../../base/message-of.ts'
import { openAws } from '../../../host/aws/index.ts'
import type { Aws, AwsDeps } from '../../../host/aws/types.ts'
import { ConsulError } from '../../../model/errors.ts'

/** Returns a parameter of the auth method, or "". */
type Param = (name: string) => string

export interface AwsLoginDeps extends AwsDeps {
  /** Reads a file that the CA configuration names. */
  read(path: string): Promise<string>
}

/** Rejects with ConsulError. */
export async function awsLoginData(param: Param, deps: AwsLoginDeps): Promise<Record<string, string>> {
  try {
    const aws = await openClient(param, deps)
    const proof = await (param('type') === 'ec2' ? instanceProof(aws, param) : identityProof(aws, param))
    return { ...proof, ...(param('role') !== '' && { role: param('role') }) }
  } catch (error) {
    throw new ConsulError('refused', `aws auth failed to generate login data: ${messageOf(error)}`, { cause: error })
  }
}

/**
 * `sts_endpoint` and `iam_endpoint` have no effect, as in Consul. They would let a CA configuration send this server's
 * web identity token anywhere.
 */
function openClient(param: Param, deps: AwsLoginDeps): Promise<Aws> {
  const { env } = deps
  const region = param('region') || env.AWS_REGION || env.AWS_DEFAULT_REGION || 'us-east-1'
  const file = (name: string) => (param(name) === '' ? undefined : () => deps.read(param(name)))
  return openAws(deps, {
    // By default, Vault sends the request to the global endpoint.
    region: region === 'us-east-1' ? 'aws-global' : region,
    accessKeyId: param('access_key'),
    secretAccessKey: param('secret_key'),
    sessionToken: param('session_token'),
    profile: env.AWS_PROFILE || param('profile'),
    readCredentialsFile: file('filename'),
    // Passed explicitly, so that a web identity takes precedence over keys in the environment.
    roleArn: param('role_arn') || env.AWS_ROLE_ARN,
    roleSessionName: param('role_session_name'),
    readWebIdentityToken: file('web_identity_token_file'),
    retriesMax: /^\d{1,2}$/.test(param('max_retries')) ? Number(param('max_retries')) : undefined,
  })
}

/** A signed GetCallerIdentity request, which Vault sends to STS. */
async function identityProof(aws: Aws, param: Param): Promise<Record<string, string>> {
  const serverId = param('header_value')
  const extra = serverId === '' ? undefined : { 'X-Vault-AWS-IAM-Server-ID': serverId }
  const { method, url, headers, body } = await aws.sign('sts', 'GetCallerIdentity', {}, extra)
  // Vault takes the host from the URL, and expects Go's spelling of header names.
  const sent = Object.entries(headers)
    .filter(([name]) => name !== 'host')
    .map(([name, value]) => [canonicalHeaderName(name), [value]])
  const base64 = (text: string) => Buffer.from(text).toString('base64')
  return {
    iam_http_request_method: method,
    iam_request_url: base64(url),
    iam_request_headers: base64(JSON.stringify(Object.fromEntries(sent))),
    iam_request_body: base64(body),
  }
}

/** The signed identity document of this EC2 instance. */
async function instanceProof(aws: Aws, param: Param): Promise<Record<string, string>> {
  const nonce = param('nonce')
  if (nonce === '') throw new Error("missing 'nonce' value: Vault accepts an instance again only with the same nonce")
  const pkcs7 = await aws.instanceMetadata('dynamic/instance-identity/pkcs7')
  return { pkcs7: pkcs7.replace(/\s/g, ''), nonce }
}
