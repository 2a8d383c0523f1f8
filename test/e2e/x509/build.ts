/** Builds certificates field by field, including those that no CA software would issue. */
import {
  constants,
  createHash,
  createPrivateKey,
  createPublicKey,
  generateKeyPairSync,
  type KeyObject,
  sign,
} from 'node:crypto'
import { BITS, der, encodeTime, integer, OBJECT_ID, OCTETS, pem, SEQUENCE, SET } from '../../../src/host/x509/der.ts'

export const DAY_MS = 86_400_000
export const hex = (text: string) => Buffer.from(text, 'hex')
export const oid = (text: string) => der(OBJECT_ID, hex(text))

/** A key type and an arbitrary label. The same name yields the same key, and Ed25519 keys are the same in every run. */
export type KeyName =
  `${'ed25519' | 'P-224' | 'P-256' | 'P-384' | 'secp256k1' | 'rsa512' | 'rsa1024' | 'rsa2048'} ${string}`

const keys = new Map<KeyName, { key: KeyObject; spki: Buffer }>()

function keyOf(name: KeyName) {
  let pair = keys.get(name)
  if (pair === undefined) {
    const [type = ''] = name.split(' ')
    const seed = Buffer.concat([hex('302e020100300506032b657004220420'), createHash('sha256').update(name).digest()])
    const key =
      type === 'ed25519'
        ? createPrivateKey({ key: seed, format: 'der', type: 'pkcs8' })
        : type.startsWith('rsa')
          ? generateKeyPairSync('rsa', { modulusLength: Number(type.slice(3)) }).privateKey
          : generateKeyPairSync('ec', { namedCurve: type }).privateKey
    pair = { key, spki: createPublicKey(key).export({ type: 'spki', format: 'der' }) }
    keys.set(name, pair)
  }
  return pair
}

export interface Entity {
  name: string
  key: KeyName
}

export interface Spec extends Entity {
  /** Self-signed if absent. */
  issuer?: Entity
  /** Validity in days from now. */
  days?: readonly [from: number, until: number]
  version?: 1 | 3
  hash?: 'md5' | 'sha1' | 'sha256' | 'sha384'
  /** RSA-PSS with SHA-256 and this salt length. */
  pssSalt?: number
  /** Subject and authority key identifiers. */
  keyIds?: boolean
  ca?: boolean
  pathLength?: number
  /** The first byte of the bit string: 0x80 digitalSignature, 0x20 keyEncipherment, 0x04 keyCertSign. */
  keyUsage?: number
  usages?: readonly (keyof typeof USAGES)[]
  /** "dns:a.example", "ip:HEX", "uri:...", "email:...", "dir:NAME". */
  names?: readonly string[]
  permitted?: readonly string[]
  excluded?: readonly string[]
  /** Last arcs of object identifiers; 0 is anyPolicy. */
  policies?: readonly number[]
  mappings?: readonly (readonly [number, number])[]
  requireExplicitPolicy?: number
  inhibitPolicyMapping?: number
  inhibitAnyPolicy?: number
  /** Identifier and value in hexadecimal. */
  extra?: readonly (readonly [id: string, critical: boolean, value: string])[]
  /** Changes a byte before signing: its position as a fraction, and the bits to flip. */
  mutation?: readonly [at: number, bits: number]
}

const USAGES = { server: '2b06010505070301', client: '2b06010505070302', email: '2b06010505070304', any: '551d2500' }
const ALGORITHMS: Record<string, string> = {
  'rsa md5': '06092a864886f70d0101040500',
  'rsa sha1': '06092a864886f70d0101050500',
  'rsa sha256': '06092a864886f70d01010b0500',
  'rsa sha384': '06092a864886f70d01010c0500',
  'ec sha1': '06072a8648ce3d0401',
  'ec sha256': '06082a8648ce3d040302',
  'ec sha384': '06082a8648ce3d040303',
}

export function build(spec: Spec, now: number): Buffer {
  const { issuer = spec, days: [from, until] = [-1, 1], version = 3, mutation } = spec
  const signer = signerOf(keyOf(issuer.key).key, spec)
  const extensions = extensionsOf(spec)
  const tbs = der(
    SEQUENCE,
    ...(version === 3 ? [hex('a003020102')] : []),
    integer(1n),
    signer.algorithm,
    distinguishedName(issuer.name),
    der(SEQUENCE, encodeTime(now + from * DAY_MS), encodeTime(now + until * DAY_MS)),
    distinguishedName(spec.name),
    keyOf(spec.key).spki,
    ...(version === 3 && extensions.length > 0 ? [der(0xa3, der(SEQUENCE, ...extensions))] : []),
  )
  if (mutation !== undefined) tbs[Math.floor(mutation[0] * tbs.length)]! ^= mutation[1]
  return der(SEQUENCE, tbs, signer.algorithm, der(BITS, Buffer.of(0), signer.sign(tbs)))
}

export const toPem = (certificates: readonly Buffer[]) => certificates.map((each) => pem('CERTIFICATE', each)).join('')
export const keyPem = (name: KeyName) => keyOf(name).key.export({ type: 'pkcs8', format: 'pem' }).toString()

function signerOf(key: KeyObject, { hash = 'sha256', pssSalt }: Spec) {
  const type = key.asymmetricKeyType
  if (type === 'ed25519') return { algorithm: hex('300506032b6570'), sign: (tbs: Buffer) => sign(null, tbs, key) }
  if (type === 'rsa' && pssSalt !== undefined) {
    const sha256 = der(SEQUENCE, oid('608648016503040201'), hex('0500'))
    const mask = der(SEQUENCE, oid('2a864886f70d010108'), sha256)
    const parameters = der(SEQUENCE, der(0xa0, sha256), der(0xa1, mask), der(0xa2, integer(BigInt(pssSalt))))
    const options = { key, padding: constants.RSA_PKCS1_PSS_PADDING, saltLength: pssSalt }
    return {
      algorithm: der(SEQUENCE, oid('2a864886f70d01010a'), parameters),
      sign: (tbs: Buffer) => sign('sha256', tbs, options),
    }
  }
  const used = `${type} ${hash}` in ALGORITHMS && key.asymmetricKeyDetails?.modulusLength !== 512 ? hash : 'sha256'
  return { algorithm: der(SEQUENCE, hex(ALGORITHMS[`${type} ${used}`]!)), sign: (tbs: Buffer) => sign(used, tbs, key) }
}

function distinguishedName(name: string): Buffer {
  return der(SEQUENCE, der(SET, der(SEQUENCE, oid('550403'), der(0x0c, Buffer.from(name)))))
}

function generalName(text: string): Buffer {
  const [, type = '', value = ''] = /^(\w+):(.*)$/.exec(text)!
  if (type === 'ip') return der(0x87, hex(value))
  if (type === 'dir') return der(0xa4, distinguishedName(value))
  return der({ email: 0x81, dns: 0x82, uri: 0x86 }[type]!, Buffer.from(value))
}

function extensionsOf(spec: Spec): Buffer[] {
  const found: Buffer[] = []
  const add = (id: string, critical: boolean, value: Buffer) =>
    found.push(der(SEQUENCE, oid(id), ...(critical ? [hex('0101ff')] : []), der(OCTETS, value)))
  const list = (...members: (Buffer | undefined | false)[]) => der(SEQUENCE, ...members.filter((each) => !!each))
  const count = (tag: number, value: number | undefined) => value !== undefined && der(tag, Buffer.of(value))
  const policy = (arc: number) => (arc === 0 ? oid('551d2000') : der(OBJECT_ID, Buffer.of(0x2a, arc)))
  const keyId = ({ key }: Entity) => createHash('sha1').update(key).digest()
  const subtrees = (tag: number, bases?: readonly string[]) =>
    bases && der(tag, ...bases.map((base) => list(generalName(base))))

  if (spec.ca !== undefined) add('551d13', true, list(spec.ca && hex('0101ff'), count(2, spec.pathLength)))
  if (spec.keyUsage !== undefined) add('551d0f', true, der(BITS, Buffer.of(0, spec.keyUsage)))
  if (spec.usages) add('551d25', false, list(...spec.usages.map((usage) => oid(USAGES[usage]))))
  if (spec.keyIds) add('551d0e', false, der(OCTETS, keyId(spec)))
  if (spec.keyIds) add('551d23', false, list(der(0x80, keyId(spec.issuer ?? spec))))
  if (spec.names) add('551d11', false, list(...spec.names.map(generalName)))
  if (spec.permitted || spec.excluded) {
    add('551d1e', true, list(subtrees(0xa0, spec.permitted), subtrees(0xa1, spec.excluded)))
  }
  if (spec.policies) add('551d20', false, list(...spec.policies.map((arc) => list(policy(arc)))))
  if (spec.mappings) add('551d21', true, list(...spec.mappings.map((pair) => list(...pair.map(policy)))))
  if (spec.requireExplicitPolicy !== undefined || spec.inhibitPolicyMapping !== undefined) {
    add('551d24', true, list(count(0x80, spec.requireExplicitPolicy), count(0x81, spec.inhibitPolicyMapping)))
  }
  if (spec.inhibitAnyPolicy !== undefined) add('551d36', true, integer(BigInt(spec.inhibitAnyPolicy)))
  for (const [id, critical, value] of spec.extra ?? []) add(id, critical, hex(value))
  return found
}
