/** Signs the JWT assertions of RFC 7523, with which Google and Azure exchange a private key for an access token. */
import { createPrivateKey, type KeyObject } from 'node:crypto'
import type { ProviderDeps } from './provider.ts'

const LIFETIME_SECONDS = 600
/** Allows for a clock that is ahead of the server's. */
const BACKDATE_SECONDS = 10

/** @param pem has an RSA private key of at least 2048 bits, as both providers require */
export async function signAssertion(pem: string, header: object, claims: object, deps: ProviderDeps): Promise<string> {
  const iat = Math.floor(deps.host.date() / 1000) - BACKDATE_SECONDS
  const key = rsaKey(pem)
  const { SignJWT } = await import('jose')
  const assertion = await new SignJWT({ ...claims, iat, nbf: iat, exp: iat + LIFETIME_SECONDS })
    .setProtectedHeader({ alg: 'RS256', typ: 'JWT', ...header })
    .sign(key)
  deps.hide(assertion.slice(assertion.lastIndexOf('.') + 1))
  return assertion
}

function rsaKey(pem: string): KeyObject {
  try {
    const key = createPrivateKey(pem)
    if (key.asymmetricKeyType === 'rsa') return key
  } catch {
    // OpenSSL's message does not help.
  }
  throw new Error('the credentials have no unencrypted RSA private key in PEM format')
}
