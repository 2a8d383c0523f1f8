/**
 * Builds and validates a certification path from a leaf to a trust anchor, with the rules and error texts of Go's
 * crypto/x509. Every candidate issuer is tried, in any order of the peer's chain. Signatures are checked from the
 * anchor downwards, so a key is used only once a trusted CA has certified it.
 */
import { quoteGo } from '../../base/go/quote.ts'
import type { WallMs } from '../../base/text/units.ts'
import { nameConstraintError } from './name-constraints.ts'
import type { Certificate } from './parse.ts'
import { arePoliciesValid } from './policies.ts'
import { signatureError } from './signature.ts'

/** The extended key usage that every certificate of the path must allow. */
export type Usage = 'server' | 'client' | 'any'

export interface PathOptions {
  intermediates: readonly Certificate[]
  anchorsNamed(subjectId: string): readonly Certificate[]
  usage: Usage
  now: WallMs
}

/** Maximum issuer candidates per search; certificates with the same name have factorially many orderings. */
const CANDIDATES_MAX = 1000
/** Maximum signatures verified per search. A real chain needs two to five. */
const SIGNATURES_MAX = 32

const USAGES = { server: '2b06010505070301', client: '2b06010505070302', any: '551d2500' }
const UNKNOWN_AUTHORITY = 'x509: certificate signed by unknown authority'
const SEARCH_LIMIT = 'x509: signature check attempts limit reached while verifying certificate chain'

/** @param leaf already checked with `certificateError`. @returns the path, leaf first, or an error message */
export function findPath(leaf: Certificate, options: PathOptions): Certificate[] | string {
  const { intermediates, anchorsNamed, usage, now } = options
  if (anchorsNamed(leaf.subject.id).some(({ der }) => der.equals(leaf.der))) return pathError([leaf], usage) ?? [leaf]

  let [candidates, signatures] = [0, 0]
  const isExhausted = () => candidates > CANDIDATES_MAX || signatures > SIGNATURES_MAX
  const checked = new Map<Certificate, Map<Certificate, boolean>>()
  /**
   * The first error of each kind. The most specific is reported: a constraint violated by a complete path, then an
   * invalid issuer, then a bad signature.
   */
  const errors: { path?: string; issuer?: string; signature?: string } = {}

  function isSignedBy(child: Certificate, issuer: Certificate): boolean {
    const known = checked.get(child) ?? new Map<Certificate, boolean>()
    checked.set(child, known)
    if (!known.has(issuer) && ++signatures <= SIGNATURES_MAX) {
      const error = signerError(issuer) ?? signatureError(child, issuer.publicKey)
      if (error !== undefined) {
        const candidate = `candidate authority certificate ${quoteGo(issuer.subject.commonName)}`
        errors.signature ??= `${UNKNOWN_AUTHORITY} (possibly because of ${quoteGo(error)} while trying to verify ${candidate})`
      }
      known.set(issuer, error === undefined)
    }
    return known.get(issuer) === true
  }

  function* paths(below: Certificate[]): Generator<Certificate[]> {
    const child = below.at(-1)!
    const anchors = anchorsNamed(child.issuer.id)
    const issuers = [...anchors, ...intermediates.filter(({ subject }) => subject.id === child.issuer.id)]
    const keyIdMatches = ({ subjectKeyId }: Certificate) =>
      subjectKeyId && child.authorityKeyId?.equals(subjectKeyId) ? 1 : 0
    for (const issuer of issuers.sort((a, b) => keyIdMatches(b) - keyIdMatches(a))) {
      candidates++
      if (isExhausted()) return
      if (below.some((each) => isSameEntity(each, issuer))) continue
      const isAnchor = anchors.includes(issuer)
      for (const path of isAnchor ? [[...below, issuer]] : paths([...below, issuer])) {
        if (!isSignedBy(child, issuer)) break
        const error = issuerError(issuer, below.length - 1, isAnchor, now)
        if (error === undefined) yield path
        else errors.issuer ??= `${error} (CA certificate ${quoteGo(issuer.subject.commonName)})`
      }
    }
  }

  for (const path of paths([leaf])) {
    const error = pathError(path, usage)
    if (error === undefined) return path
    errors.path ??= error
  }
  return errors.path ?? errors.issuer ?? (isExhausted() ? SEARCH_LIMIT : (errors.signature ?? UNKNOWN_AUTHORITY))
}

/** The checks that apply to a certificate in any position. */
export function certificateError(certificate: Certificate, now: WallMs): string | undefined {
  const { notBefore, notAfter, hasUnhandledCritical, publicKey } = certificate
  if (hasUnhandledCritical) return 'x509: unhandled critical extension'
  if (publicKey.type === undefined) return 'x509: unsupported type or size of public key'
  if (now >= notBefore && now <= notAfter) return undefined
  const limit = now < notBefore ? `before ${timeText(notBefore)}` : `after ${timeText(notAfter)}`
  return `x509: certificate has expired or is not yet valid: current time ${timeText(now)} is ${limit}`
}

function timeText(time: WallMs): string {
  return `${new Date(time).toISOString().slice(0, 19)}Z`
}

/**
 * Checks that a certificate may sign others. Those before version 3 have no extensions to mark them as a CA, but can be
 * trust anchors nevertheless.
 */
function signerError({ version, basicConstraints, maySign }: Certificate): string | undefined {
  if ((basicConstraints?.isCa ?? version < 3) && maySign !== false) return undefined
  return 'x509: invalid signature: parent certificate cannot sign this kind of certificate'
}

/** @param depth number of intermediates between the issuer and the leaf */
function issuerError(issuer: Certificate, depth: number, isAnchor: boolean, now: WallMs): string | undefined {
  const { isCa = false, pathLength = Infinity } = issuer.basicConstraints ?? {}
  if (!isAnchor && !isCa) return 'x509: certificate is not authorized to sign other certificates'
  if (depth > pathLength) return 'x509: too many intermediates for path length constraint'
  return certificateError(issuer, now)
}

/** Detects loops through cross-signed CAs. A CA may share name and key with a leaf that has other SANs. */
function isSameEntity(a: Certificate, b: Certificate): boolean {
  return a.subject.id === b.subject.id && a.namesId === b.namesId && a.publicKey.spki.equals(b.publicKey.spki)
}

/** Checks the constraints that each CA puts on the certificates below it: names, extended key usage and policies. */
function pathError(path: readonly Certificate[], usage: Usage): string | undefined {
  for (const [at, { nameConstraints }] of path.entries()) {
    for (const { names } of path.slice(0, at)) {
      const error = nameConstraints && names && nameConstraintError(nameConstraints, names)
      if (error !== undefined) {
        return `x509: a root or intermediate certificate is not authorized to sign for this name: ${error}`
      }
    }
  }
  const allows = ({ extendedKeyUsages: usages = [] }: Certificate) =>
    usages.length === 0 || usages.includes(USAGES.any) || usages.includes(USAGES[usage])
  if (usage !== 'any' && !path.every(allows)) return 'x509: certificate specifies an incompatible key usage'
  return arePoliciesValid(path) ? undefined : 'x509: no valid chains built: invalid policies'
}
