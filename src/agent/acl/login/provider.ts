/**
 * OIDC provider discovery and ID token verification. Sources: OpenID Connect Discovery 1.0; go-oidc's oidc.go and
 * verify.go, whose error texts are used.
 */
import { quoteGo } from '../../../base/go/quote.ts'
import { audienceError, type Payload, refused, registeredOfIdToken } from '../../../core/login/claims.ts'
import type { TokenConfig } from '../../../core/login/config.ts'
import { JsonError } from '../../../wire/json/decode.ts'
import { getJson, type KeySet, type KeySetDeps, remoteKeySet } from './key-set.ts'
import { headerOf, jwtFormatError, readClaims } from './signatures.ts'

export interface Provider {
  /** Provider metadata (OpenID Connect Discovery 1.0 section 3). */
  metadata: Record<string, unknown> & { issuer: string }
  keys: KeySet
}

/** @throws Error if discovery fails */
export async function discover(deps: KeySetDeps, url: string, ca: string): Promise<Provider> {
  const discoveryUrl = `${url.replace(/\/$/, '')}/.well-known/openid-configuration`
  const { failure, json } = await getJson(deps.send, discoveryUrl, ca).catch((error: Error) => {
    if (!(error instanceof JsonError)) throw error
    throw new Error(`oidc: failed to decode provider discovery object: ${error.message}`, { cause: error })
  })
  if (failure !== undefined) throw new Error(`${failure.reason}: ${failure.text}`)
  if (json.issuer !== url) {
    const [expected, actual] = [quoteGo(url), quoteGo(String(json.issuer ?? ''))]
    throw new Error(`oidc: issuer did not match the issuer returned by provider, expected ${expected} got ${actual}`)
  }
  return { metadata: { ...json, issuer: url }, keys: remoteKeySet(deps, String(json.jwks_uri ?? ''), ca) }
}

/** Google documents that its ID tokens may name the issuer without a scheme. No other provider gets this exception. */
function issuerAlias(issuer: string): string | undefined {
  return issuer === 'https://accounts.google.com' ? 'accounts.google.com' : undefined
}

/** Allowed clock skew for the `nbf` claim, in seconds. */
const NOT_BEFORE_LEEWAY_S = 60

/**
 * Verifies an ID token and returns its claims.
 * @param now Unix time in seconds
 * @param client the required audience; if absent, only the method's bound audiences are checked
 * @throws ConsulError refused
 */
export async function verifyIdToken(
  { metadata, keys }: Provider,
  config: TokenConfig,
  token: string,
  now: number,
  client?: string,
): Promise<Payload> {
  const invalid = (reason: string) => refused(`error validating signature: ${reason}`)
  const malformed = jwtFormatError(token)
  if (malformed !== undefined) throw invalid(`oidc: malformed jwt: ${malformed}`)
  const unreadable = (reason: string) => invalid(`oidc: failed to unmarshal claims: ${reason}`)
  const { payload, claims } = readClaims(token, unreadable, registeredOfIdToken)
  const { issuer, audience, expires, notBefore } = claims
  if (issuer !== metadata.issuer && issuer !== issuerAlias(metadata.issuer)) {
    const [expected, actual] = [quoteGo(metadata.issuer), quoteGo(issuer)]
    throw invalid(`oidc: id token issued by a different provider, expected ${expected} got ${actual}`)
  }
  if (client !== undefined && !audience.includes(client)) {
    throw invalid(`oidc: expected audience ${quoteGo(client)} got [${audience.map(quoteGo).join(' ')}]`)
  }
  if (expires < now) throw invalid(`oidc: token is expired (Token Expiry: ${timeText(expires)})`)
  if (now + NOT_BEFORE_LEEWAY_S < notBefore) {
    throw invalid(`oidc: current time ${timeText(now)} before the nbf (not before) time: ${timeText(notBefore)}`)
  }
  const algorithms = config.JWTSupportedAlgs.length === 0 ? ['RS256'] : config.JWTSupportedAlgs
  const algorithm = String(headerOf(token).alg ?? '')
  if (!algorithms.includes(algorithm)) {
    const expected = algorithms.map(quoteGo).join(' ')
    throw invalid(`oidc: id token signed with unsupported algorithm, expected [${expected}] got ${quoteGo(algorithm)}`)
  }
  await keys.verify(token).catch((error: Error) => {
    throw invalid(`failed to verify signature: ${error.message}`)
  })
  const problem = audienceError(audience, config)
  if (problem !== undefined) throw refused(problem)
  return payload
}

function timeText(seconds: number): string {
  if (seconds === 0) return '0001-01-01 00:00:00 +0000 UTC'
  return `${new Date(seconds * 1000).toISOString().slice(0, 19).replace('T', ' ')} +0000 UTC`
}
