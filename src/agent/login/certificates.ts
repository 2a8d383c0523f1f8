/** Checks the PEM CA certificates in an auth method's configuration. */
import { X509Certificate } from 'node:crypto'

const PEM = /-----BEGIN CERTIFICATE-----[^-]*-----END CERTIFICATE-----/g

/** Whether the text contains at least one valid certificate. */
export function hasCertificate(text: string): boolean {
  return (text.match(PEM) ?? []).some((pem) => {
    try {
      return new X509Certificate(pem).raw.length > 0
    } catch {
      return false
    }
  })
}
