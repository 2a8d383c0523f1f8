/** Validates a certificate and its private key before they are used for serving. */
import { createPrivateKey, type KeyObject, X509Certificate } from 'node:crypto'
import { attempt } from '../../base/attempt.ts'

/** Envoy silently rejects shorter keys. */
const RSA_BITS_MIN = 2048

/** @param certificate PEM, as is `key`. @returns an error message, or undefined if the pair is valid */
export function validateKeyPair(certificate: string, key: string): string | undefined {
  let privateKey: KeyObject
  try {
    privateKey = createPrivateKey(key)
  } catch {
    return 'failed to parse private key PEM'
  }
  const bits = privateKey.asymmetricKeyType === 'rsa' ? privateKey.asymmetricKeyDetails?.modulusLength : undefined
  if (bits !== undefined && bits < RSA_BITS_MIN) return `key length must be at least ${RSA_BITS_MIN} bits`
  let parsed: X509Certificate
  try {
    parsed = new X509Certificate(certificate)
  } catch {
    return 'failed to parse certificate PEM'
  }
  if (!parsed.checkPrivateKey(privateKey)) return 'private key does not match public key'
  const invalid = hostsOf(parsed).find((host) => !isDomainName(host))
  return invalid === undefined ? undefined : `host "${invalid}" must be a valid DNS hostname`
}

/** The host names of the first certificate in a PEM text; none if it cannot be parsed. */
export function certificateHosts(certificate: string): readonly string[] {
  return attempt(() => hostsOf(new X509Certificate(certificate))) ?? []
}

/** The certificate's host names: its Common Name, even if empty, and its DNS SANs. */
function hostsOf({ subject, subjectAltName = '' }: X509Certificate): string[] {
  const common = /^CN=(.*)$/m.exec(subject ?? '')?.[1] ?? ''
  return [common, ...Array.from(subjectAltName.matchAll(/DNS:([^,]*)/g), ([, name]) => name!)]
}

const NAME_LENGTH_MAX = 254
const LABEL_LENGTH_MAX = 63

function isDomainName(name: string): boolean {
  const labels = name.replace(/\.$/, '').split('.')
  return name.length <= NAME_LENGTH_MAX && labels.every((label) => label !== '' && label.length <= LABEL_LENGTH_MAX)
}

/** The first certificate of a PEM text, re-encoded and without anything around it; undefined if there is none. */
export function canonicalCertificate(pem: string): string | undefined {
  return attempt(() => new X509Certificate(pem).toString())
}
