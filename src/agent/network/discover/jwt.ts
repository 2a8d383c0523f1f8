/** Signs the JWT assertions of RFC 7523, with which Google and Azure exchange a private key for an access token. */
import { createPrivateKey, type KeyObject, sign } from 'node:crypto'
import { promisify } from 'node:util'
import type { ProviderDeps } from './provider.ts'

const LIFETIME_SECONDS = 600
/** Allows for a clock that is ahead of the server's. */
const BACKDATE_SECONDS = 10

/** @param pem has an RSA private key */
export async function signAssertion(pem: string, header: object, claims: object, deps: ProviderDeps): Promise<string> {
  const iat = Math.floor(deps.host.date() / 1000) - BACKDATE_SECONDS
  const signed = [
    { alg: 'RS256', typ: 'JWT', ...header },
    { ...claims, iat, nbf: iat, exp: iat + LIFETIME_SECONDS },
  ]
    .map((part) => Buffer.from(JSON.stringify(part)).toString('base64url'))
    .join('.')
  const signature = (await promisify(sign)('sha256', Buffer.from(signed), rsaKey(pem))).toString('base64url')
  deps.hide(signature)
  return `${signed}.${signature}`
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
