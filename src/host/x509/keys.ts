/** Generates and encodes the private key types that Consul uses, EC and RSA, in formats that Go can parse. */
import { generateKeyPair, type KeyObject } from 'node:crypto'
import { promisify } from 'node:util'

const generate = promisify(generateKeyPair)
const CURVES: Record<number, string> = { 256: 'P-256', 384: 'P-384', 521: 'P-521' }

/** @param type "ec" or "rsa". @param bits size of the curve or modulus */
export async function newKey(type = 'ec', bits = 256): Promise<KeyObject> {
  if (type === 'rsa') return (await generate('rsa', { modulusLength: bits })).privateKey
  return (await generate('ec', { namedCurve: curveOf(bits) })).privateKey
}

export function pemOfKey(key: KeyObject): string {
  const type = key.asymmetricKeyType === 'rsa' ? 'pkcs1' : 'sec1'
  return key.export({ type, format: 'pem' }).toString()
}

/** Size of the curve or modulus. */
export function bitsOf(key: KeyObject): number {
  const { modulusLength, namedCurve = '' } = key.asymmetricKeyDetails ?? {}
  // OpenSSL's names: prime256v1, secp384r1, secp521r1.
  return modulusLength ?? Number(/\d{3}/.exec(namedCurve)?.[0] ?? 0)
}

function curveOf(bits: number): string {
  const curve = CURVES[bits]
  if (curve === undefined) throw new Error(`elliptic curves of ${bits} bits are not supported`)
  return curve
}
