/**
 * The `aws-iam` auth method: has AWS verify the requests that the client has signed, and reads the principal from the
 * responses. The server needs no AWS credentials. Source: auth.go of hashicorp/consul-awsauth.
 */
import { messageOf } from '../../../base/message-of.ts'
import type { Millis } from '../../../base/text/units.ts'
import { type AwsIamConfig, isTrustedPrincipal } from '../../../core/login/aws-config.ts'
import { refused } from '../../../core/login/claims.ts'
import { type IamEntity, type Identity, identityOfEntity } from '../../../core/login/identity.ts'
import { openAws } from '../../../host/aws/index.ts'
import { type Principal, parsePrincipal } from '../../../host/aws/principal.ts'
import { send, withRetries } from '../../../host/aws/transport.ts'
import type { AwsDeps } from '../../../host/aws/types.ts'
import { type Xml, xmlList, xmlText } from '../../../host/aws/xml.ts'
import { endpointsError, readLoginToken, type SignedRequest } from './aws-token.ts'

/** For a whole login, including its retries. */
const TIMEOUT_MS: Millis = 30_000
/** A role with the largest trust policy and 50 tags has less than 100 kB. */
const RESPONSE_BYTES_MAX = 256 * 1024
/** Logins need no ACL token, and each holds a connection to AWS. */
const CONCURRENT_LOGINS_MAX = 512
const XML = /^(?:text|application)\/xml(?:;|$)/i

/** Rejects if the configuration is invalid. @returns a function that validates a bearer token */
export async function awsIamValidator(
  host: AwsDeps['host'],
  config: AwsIamConfig,
): Promise<(bearer: string) => Promise<Identity>> {
  const problem = endpointsError(config)
  if (problem !== undefined) throw new Error(problem)
  const { decodeQueryResponse } = await openAws({ host, env: {} })
  let running = 0

  /** @returns the result element */
  async function submit(action: string, request: SignedRequest, signal: AbortSignal): Promise<Xml> {
    const deps = { host, env: {}, signal }
    const limits = { timeoutMs: TIMEOUT_MS, bodyBytesMax: RESPONSE_BYTES_MAX }
    const root = await withRetries(deps, config.MaxRetries, async () => {
      const response = await send(deps, action, { method: 'POST', ...request, ...limits })
      // A JSON response can carry text that the client chose, such as XML in a string.
      if (response.status === 200 && !XML.test(response.contentType)) throw new Error('response body is invalid')
      return decodeQueryResponse(action, response)
    }).catch((error: unknown) => {
      throw refused(messageOf(error))
    })
    return only(root, `${action}Result`)
  }

  async function identify(bearer: string, signal: AbortSignal): Promise<Identity> {
    const requests = readLoginToken(bearer, config)
    const caller = callerOf(await submit('GetCallerIdentity', requests.caller, signal))
    const { partition, account, kind, name, id } = caller
    // STS reports a role without its path, so Consul omits a user's path too.
    let arn = `arn:${partition}:iam::${account}:${kind.toLowerCase()}/${name}`
    let entity: IamEntity = { name, id, account, path: '', tags: new Map() }
    if (requests.entity !== undefined) {
      const { kind: requested, ...request } = requests.entity
      const found = only(await submit(`Get${requested}`, request, signal), requested)
      arn = onlyText(found, 'Arn')
      // The client chooses which entity to ask for, and with which credentials: only STS says who it is.
      const described = parsePrincipal(arn)
      const isCaller = described?.partition === partition && described.account === account && described.kind === kind
      if (!isCaller || onlyText(found, `${requested}Id`) !== id) throw refused('unique id mismatch in login token')
      const tags = xmlList(found, 'Tags', 'member').map((tag) => [xmlText(tag, 'Key'), xmlText(tag, 'Value')] as const)
      entity = { ...entity, path: xmlText(found, 'Path'), tags: new Map(tags) }
    }
    if (!isTrustedPrincipal(config, arn)) throw refused(`IAM principal ${arn} is not trusted`)
    return identityOfEntity(config, entity)
  }

  return async (bearer) => {
    if (running >= CONCURRENT_LOGINS_MAX) throw refused('too many logins are waiting for AWS, try again later')
    const timeout = new AbortController()
    const cancel = host.wake(host.now() + TIMEOUT_MS, () => timeout.abort(new Error('timed out')))
    running++
    try {
      return await identify(bearer, timeout.signal)
    } finally {
      running--
      cancel()
    }
  }
}

function callerOf(result: Xml): Principal & { id: string } {
  const arn = onlyText(result, 'Arn')
  const principal = parsePrincipal(arn)
  if (principal === undefined) throw refused(`unrecognized principal type: ${arn} is not an IAM role or IAM user`)
  // A role's ID is followed by the session name, which the client chooses.
  const [id = ''] = onlyText(result, 'UserId').split(':')
  if (id === '' || onlyText(result, 'Account') !== principal.account) throw refused('inconsistent STS response')
  return { ...principal, id }
}

function only(parent: Xml, name: string): Xml {
  const found = xmlList(parent, name)
  if (found.length !== 1) throw refused(`received ${found.length} ${name} elements from AWS but expected 1`)
  return found[0]!
}

function onlyText(parent: Xml, name: string): string {
  const found = only(parent, name)
  return typeof found === 'string' ? found : ''
}
