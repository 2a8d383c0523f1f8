/**
 * Certificate policy processing (RFC 5280, 6.1) for a verifier that accepts any policy. It can only fail where a CA
 * requires an explicit policy. Only the deepest level of the policy tree is kept, since only its emptiness matters.
 */
import type { Certificate } from './parse.ts'

const ANY_POLICY = '551d2000'

/** @param path from the leaf to the trust anchor, whose own policy extensions are ignored */
export function arePoliciesValid(path: readonly Certificate[]): boolean {
  /** Maps each valid policy to the policies expected in the next certificate. */
  let level = new Map([[ANY_POLICY, [ANY_POLICY]]])
  let [explicit, mapping, anyPolicy] = [Infinity, Infinity, Infinity]
  let allHavePolicies = true
  for (let at = path.length - 2; at >= 0; at--) {
    const certificate = path[at]!
    const { policies = [], policyMappings = [] } = certificate
    const isSelfIssuedCa = at > 0 && certificate.issuer.id === certificate.subject.id
    const expected = new Set([...level.values()].flat())
    const valid = policies.filter((each) => each !== ANY_POLICY && (expected.has(each) || expected.has(ANY_POLICY)))
    const inherited = policies.includes(ANY_POLICY) && (anyPolicy > 0 || isSelfIssuedCa) ? expected : []
    level = new Map([...valid, ...inherited].map((each) => [each, [each]]))
    if (at === 0) return level.size > 0 || (explicit > 1 && certificate.requireExplicitPolicy !== 0)

    allHavePolicies &&= policies.length > 0
    if (allHavePolicies && mapping > 0 && policyMappings.flat().includes(ANY_POLICY)) return false
    const mapped = policyMappings.filter(([from]) => mapping > 0 && (level.has(from) || level.has(ANY_POLICY)))
    for (const [from] of policyMappings) level.delete(from)
    for (const [from, to] of mapped) level.set(from, [...(level.get(from) ?? []), to])

    const step = isSelfIssuedCa ? 0 : 1
    explicit = Math.min(explicit - step, certificate.requireExplicitPolicy ?? Infinity)
    mapping = Math.min(mapping - step, certificate.inhibitPolicyMapping ?? Infinity)
    anyPolicy = Math.min(anyPolicy - step, certificate.inhibitAnyPolicy ?? Infinity)
  }
  return true
}
