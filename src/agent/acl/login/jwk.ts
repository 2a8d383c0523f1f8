/** Reads the keys of a JSON Web Key Set (RFC 7517). */
import { createPublicKey, type KeyObject } from 'node:crypto'
import { quoteGo } from '../../../base/go/quote.ts'
import { messageOf } from '../../../base/message-of.ts'
import type { Slices } from '../../../base/slices.ts'
import { unusableKeyError } from './signatures.ts'

export interface PublishedKey {
  /** "" if it has none. */
  id: string
  /** The key, or why it cannot verify signatures. */
  key: KeyObject | string
}

/** @param keys the member `keys` of the set */
export function* readJwks(keys: unknown): Slices<PublishedKey[]> {
  const published: PublishedKey[] = []
  for (const jwk of Array.isArray(keys) ? (keys as unknown[]) : []) {
    if (published.length > 0) yield
    if (typeof jwk !== 'object' || jwk === null) continue
    const members = jwk as Record<string, unknown>
    published.push({ id: typeof members.kid === 'string' ? members.kid : '', key: readJwk(members) })
  }
  return published
}

export function usableKeys(published: readonly PublishedKey[]): KeyObject[] {
  return published.flatMap(({ key }) => (typeof key === 'string' ? [] : [key]))
}

/** @returns an error message if there are keys, but none that can verify a signature */
export function noUsableKeyError(published: readonly PublishedKey[]): string | undefined {
  const [first] = published
  if (first === undefined || usableKeys(published).length > 0) return undefined
  return `key ${quoteGo(first.id)} cannot verify signatures: ${first.key}`
}

/**
 * Providers publish unset members as null or "", and an `alg` that differs from that of their tokens. As in Consul, the
 * key's type alone decides which algorithms it verifies.
 */
function readJwk({ kty, crv, n, e, x, y, d, use, key_ops }: Record<string, unknown>): KeyObject | string {
  if (d) return 'its private key is published'
  if (use && use !== 'sig') return `its use is ${quoteGo(String(use))}, not "sig"`
  const operations: unknown[] = Array.isArray(key_ops) ? key_ops : []
  if (operations.length > 0 && !operations.includes('verify') && !operations.includes('sign')) {
    return 'its key_ops do not include "verify"'
  }
  const members = Object.entries({ kty, crv, n, e, x, y }).filter(([, value]) => typeof value === 'string')
  try {
    const key = createPublicKey({ key: Object.fromEntries(members), format: 'jwk' })
    return unusableKeyError(key) ?? key
  } catch (error) {
    return `it is not a valid RSA, EC or OKP public key: ${messageOf(error)}`
  }
}
