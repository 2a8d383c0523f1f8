/** Assembles the AWS client. Import index.ts instead, which loads this module on first use. */
import { withoutSecret } from '../../base/logging/secrets.ts'
import type { OutboundResponse } from '../host.ts'
import { makeCredentialCache } from './credential-cache.ts'
import { type CallSts, findCredentials, readProfile } from './credentials.ts'
import { resolveEndpoint } from './endpoints.ts'
import { AwsError } from './error.ts'
import { instanceMetadata, metadataRegion } from './metadata.ts'
import { decodeJson, decodeQuery, decodeRest, encodeJson, encodeQuery, type Payload } from './protocols.ts'
import { signRequest, signRest } from './sign.ts'
import { isTransient, send, withRetries } from './transport.ts'
import type { Aws, AwsCredentials, AwsDeps, AwsOptions, AwsService } from './types.ts'

const TIMEOUT_MS = 30_000
/** A page of 1,000 EC2 instances has up to about 10 MB. */
const BODY_BYTES_MAX = 32 << 20
const RETRIES_DEFAULT = 4
/** Errors after which the credentials are looked up again. */
const EXPIRED = new Set(['ExpiredToken', 'ExpiredTokenException', 'RequestExpired'])

type Decode<T> = (action: string, response: OutboundResponse) => T | Promise<T>

export function makeAws(deps: AwsDeps, options: AwsOptions): Aws {
  const { host, env } = deps
  const attempts = Number(env.AWS_MAX_ATTEMPTS)
  const retriesMax = options.retriesMax ?? (attempts >= 1 ? attempts - 1 : RETRIES_DEFAULT)
  const configuredRegion = once(
    async () =>
      options.region ||
      env.AWS_REGION ||
      env.AWS_DEFAULT_REGION ||
      (await readProfile(deps, options))?.region ||
      undefined,
  )
  const ownRegion = once(() => metadataRegion(deps))

  async function endpointOf(service: AwsService) {
    let region = await configuredRegion()
    if (region === undefined && service !== 'sts' && service !== 'iam') {
      region = await ownRegion().catch(({ message }: AwsError) => {
        throw new AwsError('config', `no AWS region is configured (set AWS_REGION), and its lookup failed: ${message}`)
      })
    }
    return resolveEndpoint(service, region === 'aws-global' ? undefined : region, env, options.endpoints?.[service])
  }

  /** One attempt; unsigned without credentials. */
  async function callOnce<T>(
    service: AwsService,
    action: string,
    payload: Payload,
    decode: Decode<T>,
    credentials: AwsCredentials | undefined,
    secret = credentials?.sessionToken,
  ): Promise<T> {
    const endpoint = await endpointOf(service)
    const request = credentials
      ? await signRequest(service, endpoint, payload, credentials, host.date())
      : { method: 'POST' as const, url: endpoint.url.href, ...payload }
    const response = await send(deps, action, { ...request, timeoutMs: TIMEOUT_MS, bodyBytesMax: BODY_BYTES_MAX })
    try {
      return await decode(action, response)
    } catch (error) {
      // An error response may quote the request.
      if (!(error instanceof AwsError) || !secret) throw error
      throw new AwsError(error.kind, withoutSecret(error.message, secret), error)
    }
  }

  const callSts: CallSts = (action, params, credentials) =>
    withRetries(deps, retriesMax, () =>
      callOnce('sts', action, encodeQuery('sts', action, params), decodeQuery, credentials, params.WebIdentityToken),
    )
  const cache = makeCredentialCache(
    () => host.date(),
    () => findCredentials(deps, options, callSts),
  )

  function call<T>(service: AwsService, action: string, payload: Payload, decode: Decode<T>): Promise<T> {
    let credentials: AwsCredentials
    let hasRefreshed = false
    const attempt = async () => {
      credentials = await cache.get()
      return callOnce(service, action, payload, decode, credentials)
    }
    return withRetries(deps, retriesMax, attempt, (error) => {
      if (!EXPIRED.has(error.code) || hasRefreshed) return isTransient(error)
      cache.invalidate(credentials)
      hasRefreshed = true
      return true
    })
  }

  return {
    configuredRegion,
    metadataRegion: ownRegion,
    instanceMetadata: (path) => instanceMetadata(deps, path),
    credentials: cache.get,
    async sign(service, action, params, extraHeaders) {
      const { headers, body } = encodeQuery(service, action, params)
      const payload = { headers: { ...headers, ...extraHeaders }, body }
      return signRequest(service, await endpointOf(service), payload, await cache.get(), host.date())
    },
    query: (service, action, params) => call(service, action, encodeQuery(service, action, params), decodeQuery),
    json: (service, action, input) => call(service, action, encodeJson(service, action, input), decodeJson),
    decodeQueryResponse: decodeQuery,
    endpoint: async (service) => (await endpointOf(service)).url,
    signRest: async (service, method, target, headers) =>
      signRest(service, await endpointOf(service), { method, ...target, headers }, await cache.get(), host.date()),
    decodeRestResponse: decodeRest,
  }
}

/** Caches the result, but not a failure. */
function once<T>(compute: () => Promise<T>): () => Promise<T> {
  let result: Promise<T> | undefined
  return () => {
    result ??= compute().catch((error: unknown) => {
      result = undefined
      throw error
    })
    return result
  }
}
