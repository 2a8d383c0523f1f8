/** The secrets of enrollment and what is derived from them: join tokens, node credentials, vouchers and ACL tokens. */
import { createHash, createHmac, timingSafeEqual, X509Certificate } from 'node:crypto'
import { formatUuid, type Random } from '../../base/random.ts'
import type { WallMs } from '../../base/text/units.ts'
import type { NodeClaim, NodeRole, Voucher } from '../../model/cluster/enrollment.ts'
import type { NodeTokenKind } from '../../model/cluster/enrollment-rows.ts'

export const randomHex = (random: Pick<Random, 'bytes'>, bytes: number): string =>
  Buffer.from(random.bytes(bytes)).toString('hex')

/** Secrets are random and long, so a fast hash protects them. */
export const hashOf = (secret: string): string => createHash('sha256').update(secret).digest('hex')

const hmac = (key: string, ...parts: (string | number)[]) =>
  createHmac('sha256', key).update(JSON.stringify(parts)).digest('hex')

/** Compares in constant time. */
export const isSameSecret = (a: string, b: string): boolean =>
  timingSafeEqual(Buffer.from(hashOf(a)), Buffer.from(hashOf(b)))

/** The SHA-256 of a certificate, as `openssl x509 -fingerprint -sha256` computes it. */
export const fingerprintOf = (pem: string): string =>
  createHash('sha256').update(new X509Certificate(pem).raw).digest('hex')

export interface JoinTokenParts {
  role: NodeRole
  caFingerprint: string
  id: string
  secret: string
}

export const TOKEN_ID_BYTES = 6
export const SECRET_BYTES = 32
const JOIN_TOKEN = /join1\.(server|client)\.([0-9a-f]{64})\.([0-9a-f]{12})\.([0-9a-f]{64})/

export const formatJoinToken = ({ role, caFingerprint, id, secret }: JoinTokenParts): string =>
  `join1.${role}.${caFingerprint}.${id}.${secret}`

/** Finds the token among other text, such as quotes or the rest of the output that it was printed with. */
export function parseJoinToken(text: string): JoinTokenParts | undefined {
  const [, role, caFingerprint = '', id = '', secret] = JOIN_TOKEN.exec(text) ?? []
  return secret === undefined ? undefined : { role: role as NodeRole, caFingerprint, id, secret }
}

export const isCredential = (text: string): boolean => /^[0-9a-f]{64}$/.test(text)

type Identity = Omit<NodeClaim, 'Voucher'>

/** The CA's key signs vouchers, so a rotation of the CA also ends those that a removed server could forge. */
export function makeVoucher(caKey: string, { Node, Role, Credential }: Identity, JoinedAt: WallMs): Voucher {
  return { JoinedAt, Signature: hmac(caKey, 'voucher', Node, Role, Credential, JoinedAt) }
}

/** @returns the time of the join if the claim's voucher was signed with one of the keys */
export function vouchedAt(caKeys: readonly string[], claim: NodeClaim): WallMs | undefined {
  if (claim.Voucher === null) return undefined
  const { JoinedAt, Signature } = claim.Voucher
  const isSigner = (key: string) => key !== '' && isSameSecret(makeVoucher(key, claim, JoinedAt).Signature, Signature)
  return caKeys.some(isSigner) ? JoinedAt : undefined
}

const uuidOf = (hex: string) => formatUuid(Buffer.from(hex, 'hex').subarray(0, 16))

/**
 * A node and the leader derive the same secret, so the node's configuration stays valid if the token is created anew.
 */
export const nodeTokenSecret = (kind: NodeTokenKind, { Node, Credential }: Identity): string =>
  uuidOf(hmac(Credential, kind, Node))
