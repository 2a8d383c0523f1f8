/**
 * Validates the claims of a JWT whose signature has been verified (issuer, audience, times), and maps claims to the
 * attributes that binding rules see. Source: Consul's internal/go-sso/oidcauth/{jwt,oidcjwt}.go, go-jose's
 * jwt/validation.go.
 */
import { quoteGo } from '../../base/go/quote.ts'
import { NANOS_PER_SECOND } from '../../base/text/units.ts'
import { refused } from '../../model/errors.ts'
import type { TokenConfig } from './config.ts'
import { goText, goType } from './config-reader.ts'
import type { Claims } from './identity.ts'

export type Payload = Record<string, unknown>

/** The registered claims. Times are Unix seconds, 0 if absent. */
export interface RegisteredClaims {
  issuer: string
  audience: string[]
  expires: number
  notBefore: number
  issuedAt: number
}

export { refused }

/** @throws Error with go-jose's text if a claim has the wrong type */
export function registeredOf({ iss = '', aud = [], exp, nbf, iat }: Payload): RegisteredClaims {
  const audience = typeof aud === 'string' ? [aud] : aud
  if (!Array.isArray(audience) || audience.some((each) => typeof each !== 'string')) {
    throw new Error('square/go-jose/jwt: expected string or array value to unmarshal to Audience')
  }
  const times = [exp, nbf, iat].map((time) => time ?? 0)
  if (typeof iss !== 'string' || times.some((time) => typeof time !== 'number')) {
    throw new Error('square/go-jose/jwt: expected number value to unmarshal NumericDate')
  }
  const [expires = 0, notBefore = 0, issuedAt = 0] = times.map((time) => Math.trunc(time as number))
  return { issuer: iss, audience, expires, notBefore, issuedAt }
}

/** As `registeredOf`, but a time may also be a number in a string, which some providers send and go-oidc accepts. */
export function registeredOfIdToken(payload: Payload): RegisteredClaims {
  const timeOf = (time: unknown) =>
    typeof time === 'string' && /^\d{1,15}(?:\.\d{1,15})?$/.test(time) ? Number(time) : time
  return registeredOf({ ...payload, exp: timeOf(payload.exp), nbf: timeOf(payload.nbf), iat: timeOf(payload.iat) })
}

/** Default leeway for deriving a missing `exp` or `nbf` claim. */
const LEEWAY_S = 150
/** Default allowed clock skew. */
const SKEW_S = 60

/** Converts a configured leeway: 0 selects the default, and a negative value means no leeway. */
function seconds(nanos: number, fallback: number): number {
  return nanos === 0 ? fallback : Math.max(0, nanos / NANOS_PER_SECOND)
}

/**
 * Validates the registered claims of a JWT that was verified with static keys or a JWKS.
 * @param now Unix time in seconds
 * @returns an error message, or undefined if they are valid
 */
export function claimsError(claims: RegisteredClaims, config: TokenConfig, now: number): string | undefined {
  const { issuer, audience, issuedAt } = claims
  if (claims.expires === 0 && claims.notBefore === 0 && issuedAt === 0) {
    return 'no issue time, notbefore, or expiration time encoded in token'
  }
  const latest = Math.max(issuedAt, claims.notBefore)
  const expires = claims.expires || latest + Math.trunc(seconds(config.ExpirationLeeway, LEEWAY_S))
  const notBefore = claims.notBefore || issuedAt || expires - Math.trunc(seconds(config.NotBeforeLeeway, LEEWAY_S))
  const skew = seconds(config.ClockSkewLeeway, SKEW_S)
  const validationError = (reason: string) => `error validating claims: ${reason}`
  const invalid = (reason: string) => validationError(`square/go-jose/jwt: validation failed, ${reason}`)
  if (config.BoundIssuer !== '' && config.BoundIssuer !== issuer) return invalid('invalid issuer claim (iss)')
  if (now + skew < notBefore) return invalid('token not valid yet (nbf)')
  if (now - skew > expires) return invalid('token is expired (exp)')
  if (now + skew < issuedAt)
    return validationError('square/go-jose/jwt: validation field, token issued in the future (iat)')
  if (config.BoundAudiences.length === 0 && audience.length > 0) {
    return validationError('audience claim found in JWT but no audiences are bound')
  }
  return audienceError(audience, config)
}

export function audienceError(audience: string[], { BoundAudiences: bound }: TokenConfig): string | undefined {
  if (bound.length === 0 || bound.some((each) => audience.includes(each))) return undefined
  return 'error validating claims: aud claim does not match any bound audience'
}

/** @throws ConsulError refused for mapped claims that are not scalars or lists of scalars */
export function claimsFrom(payload: Payload, { ClaimMappings, ListClaimMappings }: TokenConfig): Claims {
  const claims: Claims = { values: {}, lists: {} }
  for (const [source, name] of Object.entries(ClaimMappings)) {
    const found = claimAt(payload, source)
    if (found === undefined || found === null) continue
    const text = textOf(found)
    if (text === undefined) {
      throw refused(`error converting claim '${source}' to string from unknown type ${goType(found)}`)
    }
    claims.values[name] = text
  }
  for (const [source, name] of Object.entries(ListClaimMappings)) {
    const found = claimAt(payload, source)
    if (found === undefined || found === null) continue
    // Some providers send a one-element list as a scalar.
    const list = Array.isArray(found) ? found : [found]
    if (!Array.isArray(found) && textOf(found) === undefined) {
      throw refused(`${quoteGo(source)} list claim could not be converted to string list`)
    }
    claims.lists[name] = list.map((each) => {
      const text = textOf(each)
      if (text !== undefined) return text
      throw refused(`value ${goText(each)} in ${quoteGo(source)} list claim could not be parsed as string`)
    })
    claims.lists[name] = claims.lists[name].filter((text) => text !== '')
  }
  return claims
}

/** Numbers are truncated to integers. */
function textOf(value: unknown): string | undefined {
  if (typeof value === 'string') return value
  if (typeof value === 'boolean') return String(value)
  return typeof value === 'number' ? BigInt(Math.trunc(value)).toString() : undefined
}

/** @param source a claim name, or a JSON pointer (RFC 6901) such as "/address/city" */
function claimAt(payload: Payload, source: string): unknown {
  if (!source.startsWith('/')) return own(payload, source)
  const parts = source.slice(1).split('/')
  return parts.reduce<unknown>((value, part) => own(value, part.replaceAll('~1', '/').replaceAll('~0', '~')), payload)
}

function own(value: unknown, name: string): unknown {
  if (typeof value !== 'object' || value === null || !Object.hasOwn(value, name)) return undefined
  if (Array.isArray(value) && !/^\d+$/.test(name)) return undefined
  return (value as Payload)[name]
}
