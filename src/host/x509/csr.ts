/** Creates and parses certificate signing requests (CSRs, PKCS #10). Input is untrusted. */
import type { KeyObject } from 'node:crypto'
import { unpooled } from '../../base/bytes/unpooled.ts'
import { BoundedCache } from '../../base/cache/bounded-cache.ts'
import { pemBlocks } from '../../base/text/pem.ts'
import { subjectOf } from './certificate.ts'
import {
  bitBytesOf,
  countOf,
  DerError,
  der,
  integer,
  membersOf,
  oidOf,
  onlyValue,
  pem,
  SEQUENCE,
  SET,
  type Value,
} from './der.ts'
import { alternativeNames, basicConstraints, NAME_TAGS, OID, objectId, sequenceOf, signed, spkiOf } from './encode.ts'
import { type AlternativeName, ipText, parseDistinguishedName, parseGeneralNames } from './names.ts'
import { parseExtensions } from './parse.ts'
import { parsePublicKey, parseSignatureAlgorithm, signatureError } from './signature.ts'

const PEM_TYPE = 'CERTIFICATE REQUEST'
const ATTRIBUTES = 0xa0
/** Enough for a thousand SANs. */
const CSR_CHARS_MAX = 128 << 10
const NAME_TYPES = new Map(Object.entries(NAME_TAGS).map(([type, tag]) => [tag, type as AlternativeName['type']]))

export interface CsrOptions {
  key: KeyObject
  names: readonly AlternativeName[]
  /** Request a CA certificate. */
  authority: boolean
  /** Without it, the subject is empty. */
  commonName?: string
}

/** The buffers are DER. */
export interface CertificateRequest {
  /** Undefined if it is empty. */
  subject: Buffer | undefined
  publicKey: Buffer
  /** SANs of other types are left out. */
  names: AlternativeName[]
}

/** Each CSR is read twice, first to authorize its names and then to sign it. */
const verified = new BoundedCache<CertificateRequest>({ entriesMax: 256 })

/** @returns PEM */
export async function makeCsr({ key, names, authority, commonName }: CsrOptions): Promise<string> {
  const extensions = [...(authority ? [basicConstraints(true)] : []), ...alternativeNames(names, true)]
  const attribute = der(SEQUENCE, objectId('extensionRequest'), der(SET, sequenceOf(extensions)))
  const attributes = sequenceOf(extensions.length === 0 ? [] : [attribute], ATTRIBUTES)
  const info = der(SEQUENCE, integer(0n), commonName ? subjectOf(commonName) : der(SEQUENCE), spkiOf(key), attributes)
  const text = pem(PEM_TYPE, await signed(info, key))
  // If this process is the leader, it need not verify its own signature.
  verified.set(text, parseInfo(onlyValue(info, 'CSR')), text.length)
  return text
}

/** The result is shared: do not modify it. @throws Error if the CSR is malformed or its signature is invalid */
export function readCsr(text: string): CertificateRequest {
  if (text.length > CSR_CHARS_MAX) throw new Error(`the CSR is longer than ${CSR_CHARS_MAX} characters`)
  const cached = verified.get(text)
  if (cached !== undefined) return cached
  const [block] = pemBlocks(text)
  if (block === undefined) throw new Error('no PEM-encoded data found')
  if (block.type !== PEM_TYPE) throw new Error('first PEM-block should be CERTIFICATE REQUEST type')
  const [info, algorithm, signature, ...extra] = membersOf(onlyValue(Buffer.from(block.body, 'base64'), 'CSR'), 'CSR')
  if (extra.length > 0) throw new DerError('malformed CSR')
  const request = parseInfo(info)
  const error = signatureError(
    {
      tbs: info!.raw,
      algorithm: parseSignatureAlgorithm(algorithm, { allowsAnySalt: true }),
      signature: bitBytesOf(signature, 'signature'),
    },
    parsePublicKey(onlyValue(request.publicKey, 'public key')),
    // The signature only proves possession of the key, so a collision gains nothing. Go allows it too.
    { allowsSha1: true },
  )
  if (error !== undefined) throw new Error(`invalid CSR signature: ${error}`)
  verified.set(text, request, text.length)
  return request
}

function parseInfo(info: Value | undefined): CertificateRequest {
  const [version, subject, publicKey, attributes, ...extra] = membersOf(info, 'CSR')
  if (countOf(version, 'version') !== 0 || publicKey === undefined || extra.length > 0)
    throw new DerError('malformed CSR')
  parseDistinguishedName(subject, 'subject')
  // Copies, since a cached slice would retain the whole pool that it was cut from.
  const copyOf = ({ raw }: Value) => Buffer.from(unpooled(raw).buffer)
  return {
    subject: subject!.body.length === 0 ? undefined : copyOf(subject!),
    publicKey: copyOf(publicKey),
    names: requestedNames(attributes === undefined ? [] : membersOf(attributes, 'attributes', ATTRIBUTES)),
  }
}

/** Duplicates are rejected: only the first would be authorized, but an external CA might sign the names in the second. */
function requestedNames(attributes: Value[]): AlternativeName[] {
  const lists = attributes.flatMap((attribute) => {
    const [id, values, ...extra] = membersOf(attribute, 'attribute')
    if (extra.length > 0) throw new DerError('malformed attribute')
    const members = membersOf(values, 'attribute', SET)
    return oidOf(id, 'attribute') === OID.extensionRequest ? members : []
  })
  if (lists.length > 1) throw new Error('the certificate request lists its extensions more than once')
  const found = lists[0] && parseExtensions(lists[0]).get(OID.alternativeNames)
  if (found === undefined) return []
  const what = 'subject alternative name'
  const names = membersOf(onlyValue(found.value, what), what)
  const isWellFormed =
    parseGeneralNames(names, what).ip.every(({ length }) => length === 4 || length === 16) &&
    // Another reader might take such a tag, in its constructed form, for a name that we have not authorized.
    names.every(({ tag }) => NAME_TYPES.has(tag) || !NAME_TYPES.has(0x80 | (tag & 0x1f)))
  if (!isWellFormed) throw new DerError(`malformed ${what}`)
  return names.flatMap(({ tag, body }) => {
    const type = NAME_TYPES.get(tag)
    return type === undefined ? [] : { type, value: type === 'ip' ? ipText(body) : body.toString('latin1') }
  })
}
