/** Parses `OIDCClientAssertion`, with which an `oidc` method signs a JWT instead of sending a client secret. */
import { quoteGo } from '../../base/go/quote.ts'
import { readConfig } from './config-reader.ts'

export interface ClientAssertion {
  /** Empty for the discovery URL, or else the token endpoint. */
  audience: string[]
  /** An RSA private key, which its certificate may accompany. */
  pemKey: string
  /** The key's certificate, and the ID under which the provider knows the key; "" if not set. */
  pemCert: string
  keyId: string
}

/** @returns the settings, or an error message */
export function clientAssertionOf(fields: Record<string, unknown>): ClientAssertion | string {
  const read = readConfig({ Audience: 'strings', PrivateKey: 'object', KeyAlgorithm: 'string' }, fields)
  if (typeof read === 'string') return `'OIDCClientAssertion': ${read}`
  const key = readConfig({ PemKey: 'string', PemCert: 'string', KeyID: 'string' }, read.PrivateKey)
  if (typeof key === 'string') return `'OIDCClientAssertion.PrivateKey': ${key}`
  if (key.PemKey === '') return "'OIDCClientAssertion.PrivateKey.PemKey' must be set"
  if (read.KeyAlgorithm !== '' && read.KeyAlgorithm !== 'RS256') {
    return `'OIDCClientAssertion.KeyAlgorithm' cannot be ${quoteGo(read.KeyAlgorithm)}: only RS256 is supported`
  }
  return { audience: read.Audience, pemKey: key.PemKey, pemCert: key.PemCert, keyId: key.KeyID }
}
