/**
 * Parses JWTs and public keys and verifies signatures (RFC 7515, 7518). Error texts follow go-jose, which Consul uses.
 * `jose` is not used here, because it rejects keys and signatures that Consul accepts.
 */

import { constants, createPublicKey, type KeyObject, type SigningOptions, verify, X509Certificate } from 'node:crypto'
import { messageOf } from '../../../base/message-of.ts'
import { pemBlocks } from '../../../base/text/pem.ts'
import { type Payload, type RegisteredClaims, registeredOf } from '../../../core/login/claims.ts'
import { threadScheduler } from '../../../host/scheduler.ts'
import { decodeJson, untypedMap } from '../../../wire/json/decode.ts'

interface Algorithm {
  /** The type of its keys, or their curve. */
  keyType: string
  hash: string | null
  options?: SigningOptions
}

const PSS = { padding: constants.RSA_PKCS1_PSS_PADDING, saltLength: constants.RSA_PSS_SALTLEN_AUTO }
const ECDSA = { dsaEncoding: 'ieee-p1363' } as const
/** Only asymmetric algorithms are accepted, no HMAC. */
const ALGORITHMS = new Map<unknown, Algorithm>([
  ['RS256', { keyType: 'rsa', hash: 'sha256' }],
  ['RS384', { keyType: 'rsa', hash: 'sha384' }],
  ['RS512', { keyType: 'rsa', hash: 'sha512' }],
  ['PS256', { keyType: 'rsa', hash: 'sha256', options: PSS }],
  ['PS384', { keyType: 'rsa', hash: 'sha384', options: PSS }],
  ['PS512', { keyType: 'rsa', hash: 'sha512', options: PSS }],
  ['ES256', { keyType: 'prime256v1', hash: 'sha256', options: ECDSA }],
  ['ES384', { keyType: 'secp384r1', hash: 'sha384', options: ECDSA }],
  ['ES512', { keyType: 'secp521r1', hash: 'sha512', options: ECDSA }],
  ['EdDSA', { keyType: 'ed25519', hash: null }],
  ['Ed25519', { keyType: 'ed25519', hash: null }],
])
/** Shorter moduli have been factored. */
const RSA_BITS_MIN = 1024

const NO_KEY = 'data does not contain any valid RSA, ECDSA, or ED25519 public keys'

/**
 * @param pem a public key or a certificate
 * @returns the key, or an error message
 */
export function readKey(pem: string): KeyObject | string {
  const base64 = pemBlocks(pem).find(({ body }) => /^[A-Za-z0-9+/=\s]*$/.test(body))?.body
  if (base64 === undefined) return NO_KEY
  const der = Buffer.from(base64, 'base64')
  let key: KeyObject
  try {
    key = createPublicKey({ key: der, format: 'der', type: 'spki' })
  } catch {
    try {
      key = new X509Certificate(der).publicKey
    } catch {
      return 'x509: malformed certificate'
    }
  }
  return ['rsa', 'ec', 'ed25519'].includes(key.asymmetricKeyType ?? '') ? key : NO_KEY
}

const typeOf = (key: KeyObject) => key.asymmetricKeyDetails?.namedCurve ?? key.asymmetricKeyType

/** @returns why no token can be verified with the key, if that is so */
export function unusableKeyError(key: KeyObject): string | undefined {
  const type = typeOf(key)
  if (![...ALGORITHMS.values()].some(({ keyType }) => keyType === type)) return `no JWT algorithm uses ${type} keys`
  const bits = key.asymmetricKeyDetails?.modulusLength ?? RSA_BITS_MIN
  return bits < RSA_BITS_MIN ? `it has ${bits} bits, and RSA keys need at least ${RSA_BITS_MIN}` : undefined
}

/** Like go-jose, ignore whitespace anywhere in a JWT: token files usually end with a newline. */
export function withoutWhitespace(token: string): string {
  return token.replace(/\p{White_Space}+/gu, '')
}

/** @returns an error message if the text is not a well-formed compact JWS */
export function jwtFormatError(token: string): string | undefined {
  const parts = token.split('.')
  if (parts.length !== 3) return 'square/go-jose: compact JWS format must have three parts'
  for (const part of parts) {
    const invalidAt = part.search(/[^\w-]/)
    const errorAt = invalidAt >= 0 ? invalidAt : part.length % 4 === 1 ? part.length - 1 : -1
    if (errorAt >= 0) return `illegal base64 data at input byte ${errorAt}`
  }
  try {
    headerOf(token)
    return undefined
  } catch (error) {
    return messageOf(error)
  }
}

/** @throws JsonError */
export function headerOf(token: string): { alg?: unknown; kid?: unknown; crit?: unknown; b64?: unknown } {
  return jsonOf(Buffer.from(token.split('.', 1)[0]!, 'base64url'))
}

/** The claims of a JWT, without signature verification. */
export interface ParsedClaims {
  payload: Payload
  claims: RegisteredClaims
}

/** @param makeError builds the error to throw if parsing fails */
export function readClaims(token: string, makeError: (reason: string) => Error, read = registeredOf): ParsedClaims {
  try {
    const payload = jsonOf(Buffer.from(token.split('.')[1] ?? '', 'base64url'))
    return { payload, claims: read(payload) }
  } catch (error) {
    throw makeError(messageOf(error))
  }
}

/** @throws JsonError with Go's error text */
export function jsonOf(bytes: Uint8Array): Record<string, unknown> {
  return decodeJson(bytes, untypedMap) ?? {}
}

/**
 * Whether one of the keys verifies the token's signature.
 * @param token has passed `jwtFormatError`
 * @param keys have passed `unusableKeyError`
 */
export async function isSignedBy(token: string, keys: readonly KeyObject[]): Promise<boolean> {
  const header = headerOf(token)
  const algorithm = ALGORITHMS.get(header.alg)
  if (algorithm === undefined || needsExtension(header)) return false
  const dot = token.lastIndexOf('.')
  const signed = Buffer.from(token.slice(0, dot))
  const signature = Buffer.from(token.slice(dot + 1), 'base64url')
  for (const [n, key] of keys.entries()) {
    if (n > 0) await threadScheduler.turn('requests')
    if (typeOf(key) !== algorithm.keyType) continue
    const isValid = await new Promise<boolean>((resolve) => {
      verify(algorithm.hash, signed, { key, ...algorithm.options }, signature, (error, ok) => resolve(!error && ok))
    }).catch(() => false)
    if (isValid) return true
  }
  return false
}

/** Whether the header marks an extension as critical (RFC 7515 section 4.1.11), other than `b64` with its default. */
function needsExtension({ crit, b64 }: ReturnType<typeof headerOf>): boolean {
  if (crit === undefined || crit === null) return false
  return !Array.isArray(crit) || crit.some((name) => name !== 'b64' || b64 !== true)
}
