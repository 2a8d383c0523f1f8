/** Whether a certificate and a private key belong together, as whoever is to serve with them must know beforehand. */
import { createPrivateKey, type KeyObject, X509Certificate } from 'node:crypto'

/** Envoy silently refuses shorter ones. */
const RSA_BITS_MIN = 2048

/** @param certificate and its key, both in PEM. @returns what is wrong */
export function keyPairFault(certificate: string, key: string): string | undefined {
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
  const wrong = hostsOf(parsed).find((host) => !isDomainName(host))
  return wrong === undefined ? undefined : `host "${wrong}" must be a valid DNS hostname`
}

/** Whom the certificate speaks for: its subject, also where that says nothing, and its other names. */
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
