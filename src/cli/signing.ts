/**
 * What `consul tls cert create` signs with, and whether the result would be believed: whoever finds out when agents refuse
 * each other finds out late. Messages are those of Go's crypto/x509, which scripts know.
 */
import { createPrivateKey, createPublicKey, type KeyObject, X509Certificate } from 'node:crypto'
import { messageOf } from '../base/message-of.ts'
import type { WallMs } from '../base/units.ts'
import { certificatesIn } from '../host/x509/der.ts'
import { makeTrustStore } from '../host/x509/trust-store.ts'

const BLOCK = /-----BEGIN ([^-\r\n]+)-----[^-]*-----END \1-----/g
/** OpenSSL writes the curve before the key. */
const PARAMETERS = 'EC PARAMETERS'
const KEYS = new Set(['EC PRIVATE KEY', 'RSA PRIVATE KEY', 'PRIVATE KEY'])

export interface Signer {
  /** PEM. */
  certificate: string
  key: KeyObject
}

/** Days by the calendar, which has hours more or fewer on some. */
export function daysAfter(date: WallMs, days: number): WallMs {
  const moved = new Date(date)
  return moved.setDate(moved.getDate() + days)
}

/** @param certificate and its key as their files have them. @throws Error that says what is wrong */
export function signerOf(certificate: string, key: string): Signer {
  const signer = { certificate: certificateOf(certificate), key: keyOf(key) }
  const own = createPublicKey(signer.key).export({ type: 'spki', format: 'der' })
  const certified = new X509Certificate(signer.certificate).publicKey.export({ type: 'spki', format: 'der' })
  if (own.equals(certified)) return signer
  throw new Error("failed to create certificate: x509: provided PrivateKey doesn't match parent's PublicKey")
}

function certificateOf(text: string): string {
  const [first] = text.matchAll(BLOCK)
  if (first === undefined) throw new Error('failed to parse CA: no PEM-encoded data found')
  if (first[1] !== 'CERTIFICATE') throw new Error('failed to parse CA: first PEM-block should be CERTIFICATE type')
  try {
    return new X509Certificate(first[0]).toString()
  } catch (error) {
    throw new Error(`failed to parse CA: ${messageOf(error)}`, { cause: error })
  }
}

function keyOf(text: string): KeyObject {
  const first = [...text.matchAll(BLOCK)].find(([, type]) => type !== PARAMETERS)
  if (first === undefined) throw new Error('no PEM-encoded data found')
  const [block, type = ''] = first
  if (type === 'ENCRYPTED PRIVATE KEY' || block.includes('Proc-Type: 4,ENCRYPTED')) {
    throw new Error("the authority's key is encrypted: decrypt it first, as by openssl pkey")
  }
  if (!KEYS.has(type)) throw new Error(`unknown PEM block type for signing key: ${type}`)
  return createPrivateKey(block)
}

/** @returns why agents that trust the CA would refuse the certificate */
export function verificationError(signer: Signer, certificate: string, now: WallMs): string | undefined {
  try {
    // A certificate that expires this very moment is of no use either.
    makeTrustStore([signer.certificate]).verify(certificatesIn(certificate), { usage: 'any', now: now + 1 })
    return undefined
  } catch (error) {
    return messageOf(error)
  }
}
