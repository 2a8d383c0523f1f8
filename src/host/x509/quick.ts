/**
 * What is done for each certificate of a service, by hand and by OpenSSL alone: @peculiar/x509 takes thirty times as long.
 * Each does as the function of its name in mesh.ts, or returns undefined: then that one must see to it.
 */
import {
  createHash,
  createPrivateKey,
  createPublicKey,
  generateKeyPair,
  type KeyObject,
  X509Certificate as Parsed,
  sign,
  verify,
} from 'node:crypto'
import { isIP } from 'node:net'
import { promisify } from 'node:util'
import type { AlternativeName } from './certificate.ts'
import {
  BITS,
  bitBytesOf,
  countOf,
  DerError,
  der,
  fromPem,
  integer,
  membersOf,
  moment,
  OBJECT_ID,
  OCTETS,
  oidOf,
  onlyValue,
  pem,
  SEQUENCE,
  SET,
  type Value,
  valuesOf,
} from './der.ts'
import { type CertificateFacts, DRIFT_MS, type SigningWish } from './facts.ts'
import { bitsOf } from './keys.ts'
import { parseDistinguishedName } from './names.ts'
import { parseCertificate, parseExtensions } from './parse.ts'
import { parsePublicKey } from './signature.ts'

const generate = promisify(generateKeyPair)
const signLater = promisify(sign)
const hex = (text: string) => Buffer.from(text, 'hex')
const TRUE = hex('0101ff')
const EMPTY = der(SEQUENCE)
/** What stands before the point of a public key on this curve. */
const P256_KEY = hex('3059301306072a8648ce3d020106082a8648ce3d030107034200')
const POINT_BYTES = 65
/** Bits by the ids of curves. */
const CURVES: Record<string, number> = { '2a8648ce3d030107': 256, '2b81040022': 384, '2b81040023': 521 }
const PRINTABLE = /^[\x20-\x7e]+$/
const REQUEST = 'CERTIFICATE REQUEST'

/** By the names of OpenSSL: how a key of this kind signs. */
const SIGNS: Record<string, { hash: string; algorithm: Buffer }> = {
  prime256v1: { hash: 'sha256', algorithm: hex('300a06082a8648ce3d040302') },
  secp384r1: { hash: 'sha384', algorithm: hex('300a06082a8648ce3d040303') },
  secp521r1: { hash: 'sha512', algorithm: hex('300a06082a8648ce3d040304') },
  rsa: { hash: 'sha256', algorithm: hex('300d06092a864886f70d01010b0500') },
}
const OWN_KEY_ID = '551d0e'
const SIGNER_KEY_ID = '551d23'
const NAMES = '551d11'
const REQUESTED_EXTENSIONS = '2a864886f70d01090e'
/** For what, for whom (clients, servers), and not for others. */
const SERVICE = [
  extension('551d0f', true, hex('030203b8')),
  extension('551d25', false, hex('301406082b0601050507030206082b06010505070301')),
  extension('551d13', true, EMPTY),
]
const NAME_TAGS: Record<AlternativeName['type'], number> = { email: 0x81, dns: 0x82, url: 0x86, ip: 0x87 }

export async function request(wish: {
  names: AlternativeName[]
  authority: boolean
  keyType: string
  keyBits: number
}): Promise<{ request: string; privateKey: string } | undefined> {
  const names = namesExtension(wish.names)
  if (wish.authority || wish.keyType !== 'ec' || wish.keyBits !== 256 || names === undefined) return undefined
  const { privateKey } = await generate('ec', { namedCurve: 'P-256' })
  const own = privateKey.export({ type: 'sec1', format: 'der' })
  // The key's public half stands at its end.
  const spki = Buffer.concat([P256_KEY, own.subarray(-POINT_BYTES)])
  const attribute = der(SEQUENCE, der(OBJECT_ID, hex(REQUESTED_EXTENSIONS)), der(SET, der(SEQUENCE, names)))
  const info = der(SEQUENCE, hex('020100'), EMPTY, spki, der(0xa0, attribute))
  const made = pem(REQUEST, await signed(info, privateKey))
  // The leader may be of this process, and need not check what was signed here.
  remember(made, Promise.resolve({ spki, names: [...wish.names] }))
  return { request: made, privateKey: pem('EC PRIVATE KEY', own) }
}

export async function readNames(wish: { request: string }): Promise<AlternativeName[] | undefined> {
  return (await readRequest(wish.request))?.names
}

export async function signLeaf(
  wish: SigningWish & { names: AlternativeName[] },
): Promise<CertificateFacts | undefined> {
  const [asked, signer, names] = [await readRequest(wish.request), signerOf(wish.authority), namesExtension(wish.names)]
  if (asked === undefined || signer === undefined || names === undefined) return undefined
  const notBefore = wish.now - DRIFT_MS
  const notAfter = notBefore + wish.lifeMs
  const ownId = createHash('sha256').update(asked.spki).digest()
  const content = der(
    SEQUENCE,
    hex('a003020102'),
    integer(BigInt(wish.serial)),
    signer.algorithm,
    signer.name,
    der(SEQUENCE, moment(notBefore), moment(notAfter)),
    EMPTY,
    asked.spki,
    der(
      0xa3,
      der(
        SEQUENCE,
        ...SERVICE,
        extension(OWN_KEY_ID, false, der(OCTETS, ownId)),
        extension(SIGNER_KEY_ID, false, der(SEQUENCE, der(0x80, signer.keyId))),
        names,
      ),
    ),
  )
  return factsOf(pem('CERTIFICATE', await signed(content, signer.key)))
}

/** @throws DerError */
export function factsOf(text: string): CertificateFacts | undefined {
  const raw = fromPem('CERTIFICATE', text)
  if (raw === undefined) return undefined
  const { serial, subjectKeyId, authorityKeyId, notBefore, notAfter, publicKey } = parseCertificate(raw)
  const curve = valuesOf(valuesOf(onlyValue(publicKey.spki, 'public key').body)![0]!.body)![1]
  const keyBits = CURVES[curve?.body.toString('hex') ?? '']
  return {
    certificate: text.endsWith('\n') ? text : `${text}\n`,
    id: withColons(createHash('sha1').update(raw).digest()),
    serial: String(BigInt(`0x${serial.toString('hex')}`)),
    keyId: withColons(subjectKeyId),
    signerId: withColons(authorityKeyId),
    ...{ notBefore, notAfter },
    keyType: publicKey.type === 'ec' ? 'ec' : 'rsa',
    keyBits: keyBits ?? bitsOf(createPublicKey({ key: publicKey.spki, format: 'der', type: 'spki' })),
  }
}

function extension(id: string, critical: boolean, value: Buffer): Buffer {
  return der(SEQUENCE, der(OBJECT_ID, hex(id)), ...(critical ? [TRUE] : []), der(OCTETS, value))
}

/** Whoever has no other name than these must have them understood. */
function namesExtension(names: readonly AlternativeName[]): Buffer | undefined {
  const isPlain = ({ type, value }: AlternativeName) => (type === 'ip' ? isIP(value) === 4 : PRINTABLE.test(value))
  if (names.length === 0 || !names.every(isPlain)) return undefined
  const bytes = ({ type, value }: AlternativeName) =>
    type === 'ip' ? Buffer.from(value.split('.').map(Number)) : Buffer.from(value)
  return extension(NAMES, true, der(SEQUENCE, ...names.map((each) => der(NAME_TAGS[each.type], bytes(each)))))
}

function signsAs(key: KeyObject) {
  return SIGNS[key.asymmetricKeyDetails?.namedCurve ?? key.asymmetricKeyType ?? '']
}

/** Long keys take long, and have a thread of their own for it; for short ones that would take longer than the signature. */
async function signed(content: Buffer, key: KeyObject): Promise<Buffer> {
  const { hash, algorithm } = signsAs(key)!
  const signature = key.asymmetricKeyType === 'ec' ? sign(hash, content, key) : await signLater(hash, content, key)
  return der(SEQUENCE, content, algorithm, der(BITS, Buffer.of(0), signature))
}

interface Asked {
  spki: Buffer
  names: AlternativeName[]
}

/** Whoever asks is looked at first, and then given a certificate. */
const looked = new Map<string, Promise<Asked | undefined>>()
const LOOKED_MAX = 256

function readRequest(text: string): Promise<Asked | undefined> {
  const known = looked.get(text)
  if (known !== undefined) return known
  const found = understand(text)
  remember(text, found)
  return found
}

function remember(text: string, found: Promise<Asked | undefined>): void {
  looked.set(text, found)
  for (const oldest of looked.keys()) if (looked.size > LOOKED_MAX) looked.delete(oldest)
}

async function understand(text: string): Promise<Asked | undefined> {
  try {
    return parseRequest(fromPem(REQUEST, text) ?? Buffer.of())
  } catch {
    // The library will say what is wrong.
    return undefined
  }
}

/** @returns undefined for a CSR that asks for more than SANs, or is not signed as usual for its key. @throws if malformed */
function parseRequest(bytes: Buffer): Asked | undefined {
  const [info, algorithm, signature] = exactly(3, onlyValue(bytes, 'CSR'))
  const [version, subject, publicKey, attributes] = exactly(4, info)
  parseDistinguishedName(subject, 'subject')
  const [id, values] = exactly(2, exactly(1, attributes, 0xa0)[0])
  const extensions = parseExtensions(exactly(1, values, SET)[0])
  if (countOf(version, 'version') !== 0 || oidOf(id, 'attribute') !== REQUESTED_EXTENSIONS) return undefined
  const names = extensions.size === 1 ? requestedNames(extensions.get(NAMES)?.value ?? Buffer.of()) : undefined
  const { spki, type } = parsePublicKey(publicKey)
  if (names === undefined || type === undefined) return undefined
  const key = createPublicKey({ key: spki, format: 'der', type: 'spki' })
  const signs = signsAs(key)
  if (!signs?.algorithm.equals(algorithm!.whole)) return undefined
  return verify(signs.hash, info!.whole, key, bitBytesOf(signature, 'signature')) ? { spki, names } : undefined
}

function exactly(count: number, value: Value | undefined, tag = SEQUENCE): Value[] {
  const members = membersOf(value, 'CSR', tag)
  if (members.length !== count) throw new DerError('malformed CSR')
  return members
}

/** @returns undefined unless all are IPv4 addresses or printable ASCII */
function requestedNames(extension: Buffer): AlternativeName[] | undefined {
  const types = Object.entries(NAME_TAGS) as [AlternativeName['type'], number][]
  const read = membersOf(onlyValue(extension, 'SANs'), 'SANs').map(({ tag, body }) => {
    const [type] = types.find(([, each]) => each === tag) ?? []
    if (type === 'ip') return body.length === 4 ? { type, value: body.join('.') } : undefined
    const value = body.toString('latin1')
    return type !== undefined && PRINTABLE.test(value) ? { type, value } : undefined
  })
  return read.length > 0 && read.every((each) => each !== undefined) ? read : undefined
}

interface Signer {
  key: KeyObject
  algorithm: Buffer
  /** As it stands in its certificate. */
  name: Buffer
  keyId: Buffer
}

/** Read once: the same authority signs many. */
let last: { pem: string; signer: Signer | undefined } | undefined

function signerOf({ certificate, privateKey }: SigningWish['authority']): Signer | undefined {
  const both = certificate + privateKey
  if (last?.pem !== both) last = { pem: both, signer: readSigner(certificate, privateKey) }
  return last.signer
}

function readSigner(certificate: string, privateKey: string): Signer | undefined {
  const { subject, subjectKeyId: keyId } = parseCertificate(new Parsed(certificate).raw)
  const key = createPrivateKey(privateKey)
  const algorithm = signsAs(key)?.algorithm
  if (algorithm === undefined || keyId === undefined) return undefined
  return { key, algorithm, name: Buffer.from(subject.id, 'latin1'), keyId }
}

function withColons(bytes: Buffer = Buffer.of()): string {
  return (bytes.toString('hex').match(/../g) ?? []).join(':')
}
