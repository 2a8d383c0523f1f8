/**
 * The public keys and signature algorithms accepted in certificates: those of Go's crypto/x509 and crypto/tls. OpenSSL
 * verifies the signatures; the additional curves and weaker hashes that it supports are rejected here.
 */
import { constants, createPublicKey, type KeyObject, verify } from 'node:crypto'
import { bitBytesOf, countOf, DerError, integerBytesOf, membersOf, oidOf, onlyValue, type Value } from './der.ts'

export type KeyType = 'rsa' | 'ec' | 'ed25519'

export interface PublicKey {
  /** SubjectPublicKeyInfo in DER. */
  spki: Buffer
  /** Undefined for an unsupported algorithm or RSA key size. */
  type: KeyType | undefined
}

export interface Signed {
  tbs: Buffer
  algorithm: SignatureAlgorithm | undefined
  signature: Buffer
}

export interface SignatureAlgorithm {
  /** Go's name for it. */
  name: string
  keyType: KeyType
  hash: string | null
  /** Only for RSA-PSS. */
  saltBytes?: number
}

const KEY_TYPES: Record<string, KeyType> = { '2a864886f70d010101': 'rsa', '2a8648ce3d0201': 'ec', '2b6570': 'ed25519' }
const RSA_KEY = '300d06092a864886f70d0101010500'
const ED25519 = '300506032b6570'
/** Length of an uncompressed point, by the key's algorithm identifier: P-224, P-256, P-384, P-521. */
const POINT_BYTES: Record<string, number> = {
  '301006072a8648ce3d020106052b81040021': 57,
  '301306072a8648ce3d020106082a8648ce3d030107': 65,
  '301006072a8648ce3d020106052b81040022': 97,
  '301006072a8648ce3d020106052b81040023': 133,
}
const RSA_BITS_MIN = 1024
/** Bounds the CPU time that a peer's key can cost. */
const RSA_BITS_MAX = 8192

const ALGORITHMS: Record<string, SignatureAlgorithm> = {
  '2a864886f70d010104': { name: 'MD5-RSA', keyType: 'rsa', hash: 'md5' },
  '2a864886f70d010105': { name: 'SHA1-RSA', keyType: 'rsa', hash: 'sha1' },
  '2a864886f70d01010b': { name: 'SHA256-RSA', keyType: 'rsa', hash: 'sha256' },
  '2a864886f70d01010c': { name: 'SHA384-RSA', keyType: 'rsa', hash: 'sha384' },
  '2a864886f70d01010d': { name: 'SHA512-RSA', keyType: 'rsa', hash: 'sha512' },
  '2a8648ce3d0401': { name: 'ECDSA-SHA1', keyType: 'ec', hash: 'sha1' },
  '2a8648ce3d040302': { name: 'ECDSA-SHA256', keyType: 'ec', hash: 'sha256' },
  '2a8648ce3d040303': { name: 'ECDSA-SHA384', keyType: 'ec', hash: 'sha384' },
  '2a8648ce3d040304': { name: 'ECDSA-SHA512', keyType: 'ec', hash: 'sha512' },
}
const RSA_PSS = '2a864886f70d01010a'
const MGF1 = '2a864886f70d010108'
const PSS_HASH_BITS: Record<string, number> = {
  '608648016503040201': 256,
  '608648016503040202': 384,
  '608648016503040203': 512,
}

/** @throws DerError */
export function parsePublicKey(value: Value | undefined): PublicKey {
  const [algorithm, bits, ...extra] = membersOf(value, 'public key')
  const type = KEY_TYPES[oidOf(membersOf(algorithm, 'public key algorithm')[0], 'public key algorithm')]
  const [id, key] = [algorithm!.raw.toString('hex'), bitBytesOf(bits, 'public key')]
  if (type === 'ec' && !(id in POINT_BYTES)) throw new DerError('unsupported elliptic curve')
  const isWellFormed = {
    rsa: id === RSA_KEY,
    ec: key.length === POINT_BYTES[id] && key[0] === 4,
    ed25519: id === ED25519 && key.length === 32,
  }
  if (extra.length > 0 || (type !== undefined && !isWellFormed[type])) throw new DerError('malformed public key')
  return { spki: value!.raw, type: type === 'rsa' && !isUsableRsa(key) ? undefined : type }
}

function isUsableRsa(key: Buffer): boolean {
  const [n, e] = membersOf(onlyValue(key, 'RSA key'), 'RSA key')
  const modulus = integerBytesOf(n, 'RSA modulus')
  const exponent = countOf(e, 'RSA exponent')
  const bits = (modulus.length - 1) * 8 + 32 - Math.clz32(modulus[0]!)
  if (modulus[0]! >= 0x80 || exponent === 0) throw new DerError('malformed RSA key')
  return exponent > 1 && exponent % 2 === 1 && bits >= RSA_BITS_MIN && bits <= RSA_BITS_MAX
}

/**
 * @param allowsAnySalt Go verifies RSA-PSS only with a salt of the hash's length, but Consul does not verify a CSR
 * @returns undefined for an unsupported algorithm
 * @throws DerError
 */
export function parseSignatureAlgorithm(
  value: Value | undefined,
  { allowsAnySalt = false } = {},
): SignatureAlgorithm | undefined {
  const [id, parameters] = membersOf(value, 'signature algorithm')
  const oid = oidOf(id, 'signature algorithm')
  if (value!.raw.toString('hex') === ED25519) return { name: 'Ed25519', keyType: 'ed25519', hash: null }
  if (oid !== RSA_PSS) return ALGORITHMS[oid]
  try {
    return parsePss(parameters, allowsAnySalt)
  } catch {
    // PSS parameters that are left at their defaults mean SHA-1, which is unsupported.
    return undefined
  }
}

/** Accepts only the same hash for message and mask. */
function parsePss(parameters: Value | undefined, allowsAnySalt: boolean): SignatureAlgorithm | undefined {
  const what = 'PSS parameters'
  const [hash, mask, salt, trailer] = membersOf(parameters, what).map((each, at) => membersOf(each, what, 0xa0 + at)[0])
  const [maskId, maskHash] = membersOf(mask, what)
  const [bits, maskBits] = [hash, maskHash].map((each) => {
    const [id, none] = membersOf(each, what)
    return none === undefined || none.raw.toString('hex') === '0500' ? PSS_HASH_BITS[oidOf(id, what)] : undefined
  })
  if (bits === undefined || maskBits !== bits || oidOf(maskId, what) !== MGF1) return undefined
  const saltBytes = countOf(salt, what)
  if (saltBytes !== bits / 8 && !allowsAnySalt) return undefined
  if (trailer !== undefined && countOf(trailer, what) !== 1) return undefined
  return { name: `SHA${bits}-RSAPSS`, keyType: 'rsa', hash: `sha${bits}`, saltBytes }
}

const BAD_SIGNATURE: Record<KeyType, string> = {
  rsa: 'crypto/rsa: verification error',
  ec: 'x509: ECDSA verification failure',
  ed25519: 'x509: Ed25519 verification failure',
}

/** Cached, since importing a key costs more than verifying with it. */
const imported = new WeakMap<PublicKey, KeyObject>()

/** @returns an error message unless the signature is valid for this key */
export function signatureError(
  { tbs, algorithm, signature }: Signed,
  signer: PublicKey,
  { allowsSha1 = false } = {},
): string | undefined {
  if (algorithm === undefined) return 'x509: cannot verify signature: algorithm unimplemented'
  if (algorithm.hash === 'md5' || (algorithm.hash === 'sha1' && !allowsSha1)) {
    return `x509: cannot verify signature: insecure algorithm ${algorithm.name}`
  }
  if (signer.type === undefined) return 'x509: cannot verify signature: unsupported type or size of public key'
  if (signer.type !== algorithm.keyType) return `x509: signature algorithm ${algorithm.name} does not match the key`
  try {
    const key = imported.get(signer) ?? createPublicKey({ key: signer.spki, format: 'der', type: 'spki' })
    imported.set(signer, key)
    const pss = { padding: constants.RSA_PKCS1_PSS_PADDING, saltLength: algorithm.saltBytes }
    if (verify(algorithm.hash, tbs, { key, ...(algorithm.saltBytes !== undefined && pss) }, signature)) return undefined
  } catch {
    return 'x509: cannot verify signature: invalid public key'
  }
  return BAD_SIGNATURE[signer.type]
}
