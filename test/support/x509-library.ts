/** @peculiar/x509, with which tests read and write certificates independently of our own code. */
import 'reflect-metadata'
import { createPublicKey, type KeyObject } from 'node:crypto'

export * from '@peculiar/x509'

/** A private key in the form that the library signs with. */
export function webKeysOf(key: KeyObject) {
  const { kty, crv = '' } = key.export({ format: 'jwk' })
  const hash = { 'P-384': 'SHA-384', 'P-521': 'SHA-512' }[crv] ?? 'SHA-256'
  const algorithm = kty === 'RSA' ? { name: 'RSASSA-PKCS1-v1_5', hash } : { name: 'ECDSA', namedCurve: crv, hash }
  return {
    keys: {
      privateKey: key.toCryptoKey(algorithm, true, ['sign']),
      publicKey: createPublicKey(key).toCryptoKey(algorithm, true, ['verify']),
    },
    signingAlgorithm: algorithm,
  }
}
