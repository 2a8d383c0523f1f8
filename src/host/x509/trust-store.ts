/**
 * A set of trust anchors, and the only place where certificate chains are verified. Any certificate can be an anchor: a
 * root, an intermediate CA, or a leaf itself. OpenSSL's verification result is never used: it tries a single path, and
 * rejects chains that Consul accepts.
 */
import { createHash } from 'node:crypto'
import { dropOldest } from '../../base/data/recent.ts'
import type { WallMs } from '../../base/text/units.ts'
import { certificatesIn, DerError } from './der.ts'
import { hostnameError } from './names.ts'
import { type Certificate, parseCertificate, subjectIdOf } from './parse.ts'
import { certificateError, findPath, type Usage } from './path.ts'

export interface VerifyOptions {
  usage: Usage
  /** DNS name or IP address that the leaf must be valid for; any if undefined. */
  name?: string | undefined
  now?: WallMs
}

/** From the leaf to the trust anchor. */
export type VerifiedPath = readonly [leaf: Certificate, ...issuers: Certificate[]]

export interface TrustStore {
  /** @param chain DER: the leaf, then intermediates in any order. @throws CertificateError */
  verify(chain: readonly Buffer[], options: VerifyOptions): VerifiedPath
}

export class CertificateError extends Error {
  override name = 'CertificateError'
  /** The rejected leaf, if it could be parsed. */
  readonly leaf: Certificate | undefined

  constructor(message: string, leaf?: Certificate) {
    super(message)
    this.leaf = leaf
  }
}

/** Maximum certificates that a peer may send; allows for a CA bundle appended to `cert_file`. */
export const CHAIN_MAX = 64
/**
 * Maximum verified chains cached per store, about 6 kB each. Failures are not cached, so untrusted peers cannot evict
 * entries.
 */
const CACHED_MAX = 512

/** @param bundles PEM, each with any number of certificates. Unparsable certificates are skipped. */
export function makeTrustStore(bundles: readonly string[]): TrustStore {
  const anchorsNamed = indexAnchors(bundles)
  const cache = new Map<string, VerifiedPath>()

  return {
    verify(chain, { usage, name, now = Date.now() }) {
      if (chain.length === 0) throw new CertificateError('x509: no certificate presented')
      if (chain.length > CHAIN_MAX) throw new CertificateError(`x509: chain of more than ${CHAIN_MAX} certificates`)
      const key = chain.reduce((hash, der) => hash.update(der), createHash('sha256').update(usage)).digest('base64')
      const cached = cache.get(key)
      const leaf = cached?.[0] ?? parsePresented(chain[0]!)
      const error = certificateError(leaf, now) ?? (name === undefined ? undefined : hostnameError(leaf, name))
      if (error !== undefined) throw new CertificateError(error, leaf)

      // A cached path is valid only while all of its certificates are. Once one expires, search again, since another
      // path may still be valid.
      const found = cached?.every((each) => certificateError(each, now) === undefined)
        ? cached
        : findPath(leaf, { intermediates: chain.slice(1).map(parsePresented), anchorsNamed, usage, now })
      cache.delete(key)
      if (typeof found === 'string') throw new CertificateError(found, leaf)
      const path: VerifiedPath = [leaf, ...found.slice(1)]
      cache.set(key, path)
      dropOldest(cache, CACHED_MAX)
      return path
    },
  }
}

const stores = new WeakMap<readonly string[], TrustStore>()

/** Returns one shared store, and so one cache, per array. The array must not be modified. */
export function trustStoreOf(bundles: readonly string[]): TrustStore {
  const store = stores.get(bundles) ?? makeTrustStore(bundles)
  stores.set(bundles, store)
  return store
}

function parsePresented(der: Buffer): Certificate {
  try {
    return parseCertificate(der)
  } catch (error) {
    throw error instanceof DerError ? new CertificateError(`x509: ${error.message}`) : error
  }
}

/** Anchors are parsed on first use: the system has about 150, and a program needs one or two. */
function indexAnchors(bundles: readonly string[]): (subjectId: string) => readonly Certificate[] {
  const bySubject = new Map<string, { ders: Buffer[]; parsed?: Certificate[] }>()
  for (const der of bundles.flatMap(certificatesIn)) {
    for (const id of unlessMalformed(subjectIdOf, der)) {
      const ders = bySubject.get(id)?.ders ?? []
      if (!ders.some((each) => each.equals(der))) bySubject.set(id, { ders: [...ders, der] })
    }
  }
  return (subjectId) => {
    const entry = bySubject.get(subjectId)
    if (entry === undefined) return []
    entry.parsed ??= entry.ders.flatMap((der) => unlessMalformed(parseCertificate, der))
    return entry.parsed
  }
}

function unlessMalformed<T>(parse: (der: Buffer) => T, der: Buffer): T[] {
  try {
    return [parse(der)]
  } catch (error) {
    if (error instanceof DerError) return []
    throw error
  }
}
