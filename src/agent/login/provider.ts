/**
 * An OpenID provider, found by its URL: who it is, where it does what, and the tokens that it signs.
 * Sources: OpenID Connect Discovery 1.0; go-oidc's oidc.go and verify.go, whose words these are.
 */
import { quoteGo } from '../../base/go-quote.ts'
import { audienceFault, type Payload, refused } from '../../core/login/claims.ts'
import type { TokenConfig } from '../../core/login/config.ts'
import { JsonError } from '../../wire/json/decode.ts'
import { getJson, type KeySet, type KeySetDeps, remoteKeySet } from './key-set.ts'
import { headerOf, readClaims, tokenFault } from './signatures.ts'

export interface Provider {
  /** What it says of itself, by the names of OpenID Connect Discovery 1.0 section 3. */
  metadata: Record<string, unknown> & { issuer: string }
  keys: KeySet
}

/** @throws Error whose message says why there is none */
export async function discover(deps: KeySetDeps, url: string, ca: string): Promise<Provider> {
  const place = `${url.replace(/\/$/, '')}/.well-known/openid-configuration`
  const { refusal, json } = await getJson(deps.ask, place, ca).catch((error: Error) => {
    if (!(error instanceof JsonError)) throw error
    throw new Error(`oidc: failed to decode provider discovery object: ${error.message}`, { cause: error })
  })
  if (refusal !== undefined) throw new Error(`${refusal.reason}: ${refusal.text}`)
  if (json.issuer !== url) {
    const [wanted, given] = [quoteGo(url), quoteGo(String(json.issuer ?? ''))]
    throw new Error(`oidc: issuer did not match the issuer returned by provider, expected ${wanted} got ${given}`)
  }
  return { metadata: { ...json, issuer: url }, keys: remoteKeySet(deps, String(json.jwks_uri ?? ''), ca) }
}

/** Google documents that its ID tokens may name the issuer without a scheme. No other provider gets this exception. */
export function issuerAlias(issuer: string): string | undefined {
  return issuer === 'https://accounts.google.com' ? 'accounts.google.com' : undefined
}

/** By which the clocks of provider and cluster may differ where a token does not hold yet. */
const EARLY_S = 60

/**
 * @param now seconds since 1970
 * @param client whom the token must be for; absent for whoever the method binds
 * @throws ConsulError refused
 */
export async function providedClaims(
  { metadata, keys }: Provider,
  config: TokenConfig,
  token: string,
  now: number,
  client?: string,
): Promise<Payload> {
  const invalid = (why: string) => refused(`error validating signature: ${why}`)
  const malformed = tokenFault(token)
  if (malformed !== undefined) throw invalid(`oidc: malformed jwt: ${malformed}`)
  const { payload, claims } = readClaims(token, (why) => invalid(`oidc: failed to unmarshal claims: ${why}`))
  const { issuer, audience, expires, notBefore } = claims
  if (issuer !== metadata.issuer && issuer !== issuerAlias(metadata.issuer)) {
    const [wanted, given] = [quoteGo(metadata.issuer), quoteGo(issuer)]
    throw invalid(`oidc: id token issued by a different provider, expected ${wanted} got ${given}`)
  }
  if (client !== undefined && !audience.includes(client)) {
    throw invalid(`oidc: expected audience ${quoteGo(client)} got [${audience.map(quoteGo).join(' ')}]`)
  }
  if (expires < now) throw invalid(`oidc: token is expired (Token Expiry: ${timeText(expires)})`)
  if (now + EARLY_S < notBefore) {
    throw invalid(`oidc: current time ${timeText(now)} before the nbf (not before) time: ${timeText(notBefore)}`)
  }
  const algorithms = config.JWTSupportedAlgs.length === 0 ? ['RS256'] : config.JWTSupportedAlgs
  const algorithm = String(headerOf(token).alg ?? '')
  if (!algorithms.includes(algorithm)) {
    const wanted = algorithms.map(quoteGo).join(' ')
    throw invalid(`oidc: id token signed with unsupported algorithm, expected [${wanted}] got ${quoteGo(algorithm)}`)
  }
  await keys.verify(token).catch((error: Error) => {
    throw invalid(`failed to verify signature: ${error.message}`)
  })
  const fault = audienceFault(audience, config)
  if (fault !== undefined) throw refused(fault)
  return payload
}

function timeText(seconds: number): string {
  if (seconds === 0) return '0001-01-01 00:00:00 +0000 UTC'
  return `${new Date(seconds * 1000).toISOString().slice(0, 19).replace('T', ' ')} +0000 UTC`
}
