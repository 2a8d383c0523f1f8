/**
 * Reads the fields of a certificate that a CA copies or reports. It judges nothing else, unlike parse.ts: a CA's
 * certificate may come from any program, and whoever verifies a chain decides whether to accept it.
 */
import { createHash, createPublicKey } from 'node:crypto'
import {
  bodyOf,
  certificatesIn,
  DerError,
  INTEGER,
  membersOf,
  OCTETS,
  oidOf,
  onlyValue,
  timeOf,
  type Value,
} from './der.ts'
import { OID } from './encode.ts'
import { bitsOf } from './keys.ts'
import type { CertificateInfo } from './types.ts'

/** Key size by the curve's OID. Importing the key would cost more than signing a certificate. */
const CURVE_BITS: Record<string, number> = { '2a8648ce3d030107': 256, '2b81040022': 384, '2b81040023': 521 }

export interface Fields {
  der: Buffer
  serial: Buffer
  validity: Value[]
  subject: Buffer
  publicKey: Value
  extensions: { oid: string; der: Buffer; value: Buffer }[]
}

/** Reads the first certificate of a PEM text. @throws DerError */
export function fieldsOf(pem: string): Fields {
  const [der] = certificatesIn(pem)
  if (der === undefined) throw new DerError('no PEM-encoded certificate found')
  const fields = membersOf(membersOf(onlyValue(der, 'certificate'), 'certificate')[0], 'certificate')
  const [serial, , , validity, subject, publicKey, ...optional] = fields.slice(fields[0]?.tag === 0xa0 ? 1 : 0)
  if (publicKey === undefined) throw new DerError('malformed certificate')
  const list = optional.find(({ tag }) => tag === 0xa3)
  const extensions = list === undefined ? [] : membersOf(onlyValue(list.body, 'extensions'), 'extensions')
  return {
    der,
    serial: bodyOf(serial, INTEGER, 'serial number'),
    validity: membersOf(validity, 'validity'),
    subject: subject!.raw,
    publicKey,
    extensions: extensions.map((each) => {
      const members = membersOf(each, 'extension')
      return { oid: oidOf(members[0], 'extension'), der: each.raw, value: bodyOf(members.at(-1), OCTETS, 'extension') }
    }),
  }
}

function extensionValue({ extensions }: Fields, name: keyof typeof OID): Value | undefined {
  const found = extensions.find(({ oid }) => oid === OID[name])
  return found && onlyValue(found.value, 'extension')
}

export const subjectKeyIdOf = (fields: Fields): Buffer | undefined => extensionValue(fields, 'subjectKeyId')?.body

function authorityKeyIdOf(fields: Fields): Buffer | undefined {
  const value = extensionValue(fields, 'authorityKeyId')
  return value && membersOf(value, 'authority key identifier').find(({ tag }) => tag === 0x80)?.body
}

/** @throws DerError */
export function factsOf(pem: string): CertificateInfo {
  const fields = fieldsOf(pem)
  return {
    certificate: pem.endsWith('\n') ? pem : `${pem}\n`,
    id: withColons(createHash('sha1').update(fields.der).digest()),
    serial: String(BigInt(`0x${fields.serial.toString('hex')}`)),
    keyId: withColons(subjectKeyIdOf(fields)),
    signerId: withColons(authorityKeyIdOf(fields)),
    notBefore: timeOf(fields.validity[0]),
    notAfter: timeOf(fields.validity[1]),
    ...kindOfKey(fields.publicKey),
  }
}

function kindOfKey(spki: Value): Pick<CertificateInfo, 'keyType' | 'keyBits'> {
  const [, curve] = membersOf(membersOf(spki, 'public key')[0], 'public key algorithm')
  const keyBits = CURVE_BITS[curve?.body.toString('hex') ?? '']
  if (keyBits !== undefined) return { keyType: 'ec', keyBits }
  const key = createPublicKey({ key: spki.raw, format: 'der', type: 'spki' })
  return { keyType: key.asymmetricKeyType === 'ec' ? 'ec' : 'rsa', keyBits: bitsOf(key) }
}

function withColons(bytes: Buffer = Buffer.of()): string {
  return (bytes.toString('hex').match(/../g) ?? []).join(':')
}
