/** Finds the certificate whose expiry ends a chain. Unlike path.ts it ignores the time, so that may lie in the past. */
import type { X509Certificate } from 'node:crypto'

const endOf = ({ validTo }: X509Certificate) => Date.parse(validTo)

/**
 * Follows the path that lasts longest, so a CA that has been renewed, or that the chain does not need, does not count.
 * If no path reaches an anchor, as when only clients have the issuing CA, the chain counts as far as it goes.
 * @param chain the leaf, then intermediates in any order
 */
export function firstToExpire(chain: readonly X509Certificate[], anchors: readonly X509Certificate[]): X509Certificate {
  const leaf = chain[0]!
  const candidates = [...anchors, ...chain.slice(1)]
  const visited = new Set<X509Certificate>()
  /** The last certificate of each partial path, and the one of that path that expires first. */
  const paths = [{ top: leaf, first: leaf }]
  let unanchored: X509Certificate | undefined
  for (let path = paths.pop(); path !== undefined; path = paths.pop()) {
    const { top, first } = path
    if (anchors.some(({ raw }) => raw.equals(top.raw))) return first
    const issuers = candidates.filter(
      (each) => !each.raw.equals(top.raw) && top.checkIssued(each) && top.verify(each.publicKey),
    )
    if (issuers.length === 0) unanchored ??= first
    for (const issuer of issuers.filter((each) => !visited.has(each))) {
      visited.add(issuer)
      paths.push({ top: issuer, first: endOf(issuer) < endOf(first) ? issuer : first })
    }
    paths.sort((a, b) => endOf(a.first) - endOf(b.first))
  }
  return unanchored ?? leaf
}
