/**
 * JSON web tokens and the keys that vouch for them. The library `jose` does the cryptography; the words for what cannot be
 * read are those of go-jose, as users of Consul know them.
 */
import { createPublicKey, type KeyObject, X509Certificate } from 'node:crypto'
import type { JWK } from 'jose'
import { messageOf } from '../../base/message-of.ts'
import { type Payload, type Registered, registeredOf } from '../../core/login/claims.ts'
import { decodeJson, untypedMap } from '../../wire/json/decode.ts'

export type { JWK } from 'jose'
export type Key = KeyObject | JWK

/** Of signatures that keys vouch for which everybody may know: a secret that both sides share is none. */
const ALGORITHMS = ['RS256', 'RS384', 'RS512', 'PS256', 'PS384', 'PS512', 'ES256', 'ES384', 'ES512', 'EdDSA', 'Ed25519']

const NO_KEY = 'data does not contain any valid RSA, ECDSA, or ED25519 public keys'

/** @param pem a public key, or a certificate that has one; @returns what is wrong with it */
export function readKey(pem: string): KeyObject | string {
  const [, , base64] = /-----BEGIN ([^-]+)-----([A-Za-z0-9+/=\s]*)-----END \1-----/.exec(pem) ?? []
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

/** Like go-jose, ignore whitespace anywhere in a JWT: token files usually end with a newline. */
export function withoutWhitespace(token: string): string {
  return token.replace(/\p{White_Space}/gu, '')
}

/** Why the text is no signed token at all. */
export function tokenFault(token: string): string | undefined {
  const parts = token.split('.')
  if (parts.length !== 3) return 'square/go-jose: compact JWS format must have three parts'
  for (const part of parts) {
    const odd = part.search(/[^\w-]/)
    const wrong = odd >= 0 ? odd : part.length % 4 === 1 ? part.length - 1 : -1
    if (wrong >= 0) return `illegal base64 data at input byte ${wrong}`
  }
  try {
    headerOf(token)
    return undefined
  } catch (error) {
    return messageOf(error)
  }
}

/** @throws JsonError */
export function headerOf(token: string): { alg?: unknown; kid?: unknown } {
  return jsonOf(Buffer.from(token.split('.', 1)[0]!, 'base64url'))
}

/** What a token says, whoever signed it. */
export interface Read {
  payload: Payload
  claims: Registered
}

/** @param fault makes what is thrown, of why it cannot be read */
export function readClaims(token: string, fault: (why: string) => Error): Read {
  try {
    const payload = jsonOf(Buffer.from(token.split('.')[1] ?? '', 'base64url'))
    return { payload, claims: registeredOf(payload) }
  } catch (error) {
    throw fault(messageOf(error))
  }
}

/** @throws JsonError, in Go's words */
export function jsonOf(bytes: Uint8Array): Record<string, unknown> {
  return decodeJson(bytes, untypedMap) ?? {}
}

/** Whether one of the keys has signed the token. */
export async function isSignedBy(token: string, keys: readonly Key[]): Promise<boolean> {
  const { compactVerify } = await import('jose')
  for (const key of keys) {
    try {
      await compactVerify(token, key, { algorithms: ALGORITHMS })
      return true
    } catch {
      // Another key may fit, and one that cannot be used is nobody's.
    }
  }
  return false
}
