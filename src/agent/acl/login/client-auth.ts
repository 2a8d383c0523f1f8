/**
 * Authenticates this server at an OIDC provider's token endpoint. Sources: OpenID Connect Core 1.0 section 9; RFC 7523.
 */
import { createHash, createPrivateKey, type KeyObject, X509Certificate } from 'node:crypto'
import { attempt } from '../../../base/attempt.ts'
import { certificateBlocks } from '../../../base/text/pem.ts'
import type { ClientAssertion } from '../../../core/login/client-assertion.ts'
import type { TokenConfig } from '../../../core/login/config.ts'

/** Credentials to add to a token request. */
export interface Credentials {
  headers?: Record<string, string>
  form?: Record<string, string>
}

export interface TokenResponse {
  isOk: boolean
  status: number
  fields: Record<string, unknown>
}

/**
 * Sends a token request with the client's credentials.
 * @param unique a value that no other request has
 * @param now Unix time in seconds
 */
export type Authenticate = (
  send: (credentials: Credentials) => Promise<TokenResponse>,
  unique: string,
  now: number,
) => Promise<TokenResponse>

/** One way of proving the client's identity. */
type Way = (unique: string, now: number) => Credentials | Promise<Credentials>

const JWT_BEARER = 'urn:ietf:params:oauth:client-assertion-type:jwt-bearer'
const ASSERTION_TTL_S = 300
/** Allows for a clock that is ahead of the provider's. */
const BACKDATE_S = 10
const RSA_BITS_MIN = 2048

/**
 * @param methods the provider's `token_endpoint_auth_methods_supported`
 * @throws Error if the assertion's key or certificate is invalid
 */
export function clientAuthentication(
  config: TokenConfig,
  { tokenEndpoint, methods }: { tokenEndpoint: string; methods?: readonly unknown[] | undefined },
): Authenticate {
  const { assertion } = config
  return inTurn(assertion === undefined ? bySecret(config, methods) : byAssertion(config, assertion, tokenEndpoint))
}

/**
 * A provider's metadata does not tell which way it accepts from this client. So the second is tried if the first fails,
 * as in Go's oauth2 package, and the one that has worked goes first from then on.
 */
function inTurn(ways: [Way, Way?]): Authenticate {
  let order = ways
  return async (send, unique, now) => {
    const [first, second] = order
    const response = await send(await first(unique, now))
    if (response.isOk || second === undefined) return response
    const retried = await send(await second(`${unique}-2`, now))
    if (retried.isOk) order = [second, first]
    // An error that is not about the client's credentials says more.
    return retried.isOk || response.status === 401 || response.fields.error === 'invalid_client' ? retried : response
  }
}

function bySecret(config: TokenConfig, methods: readonly unknown[] = ['client_secret_basic']): [Way, Way] {
  const { OIDCClientID: id, OIDCClientSecret: secret } = config
  const basic: Way = () => ({ headers: { authorization: `Basic ${btoa(`${escaped(id)}:${escaped(secret)}`)}` } })
  const post: Way = () => ({ form: { client_id: id, client_secret: secret } })
  return methods.includes('client_secret_basic') ? [basic, post] : [post, basic]
}

/** Escapes as Go's oauth2 package does. Some providers do not decode an escaped `-`, `_`, `.` or `~`. */
function escaped(text: string): string {
  return encodeURIComponent(text)
    .replace(/[!'()*]/g, (char) => `%${char.charCodeAt(0).toString(16).toUpperCase()}`)
    .replaceAll('%20', '+')
}

/**
 * Some providers demand their issuer as the audience, and others, such as Okta, the token endpoint. The latter gives a
 * dishonest provider nothing to present elsewhere, since an assertion goes only to the endpoint that it names.
 */
function byAssertion(config: TokenConfig, assertion: ClientAssertion, tokenEndpoint: string): [Way, Way?] {
  const { OIDCClientID: id, OIDCDiscoveryURL } = config
  const { audience, keyId } = assertion
  const key = rsaKey(assertion.pemKey)
  const header = { alg: 'RS256', typ: 'JWT', ...(keyId && { kid: keyId }), ...thumbprints(assertion, key) }
  const signedFor =
    (aud: string | string[]): Way =>
    async (jti, now) => {
      const { SignJWT } = await import('jose')
      const iat = Math.floor(now) - BACKDATE_S
      const claims = { iss: id, sub: id, aud, jti, iat, nbf: iat, exp: iat + ASSERTION_TTL_S }
      const client_assertion = await new SignJWT(claims).setProtectedHeader(header).sign(key)
      return { form: { client_id: id, client_assertion_type: JWT_BEARER, client_assertion } }
    }
  if (audience.length === 0) return [signedFor(OIDCDiscoveryURL), signedFor(tokenEndpoint)]
  // Some providers accept a single audience only as a string.
  return [signedFor(audience.length > 1 ? audience : audience[0]!)]
}

/** Entra ID finds the key by a thumbprint of its certificate (RFC 7515 sections 4.1.7 and 4.1.8). */
function thumbprints({ pemKey, pemCert }: ClientAssertion, key: KeyObject): Record<string, string> {
  const certificate = certificateBlocks(pemCert || pemKey)
    .map(({ text }) => attempt(() => new X509Certificate(text)))
    .find((each) => each?.checkPrivateKey(key))
  if (certificate === undefined && pemCert === '') return {}
  if (certificate === undefined) {
    throw new Error("'OIDCClientAssertion.PrivateKey.PemCert' must contain the certificate of 'PemKey', in PEM")
  }
  const digest = (hash: string) => createHash(hash).update(certificate.raw).digest('base64url')
  return { x5t: digest('sha1'), 'x5t#S256': digest('sha256') }
}

function rsaKey(pem: string): KeyObject {
  try {
    const key = createPrivateKey(pem)
    if (key.asymmetricKeyType === 'rsa' && (key.asymmetricKeyDetails?.modulusLength ?? 0) >= RSA_BITS_MIN) return key
  } catch {
    // OpenSSL's message does not help.
  }
  throw new Error(
    `'OIDCClientAssertion.PrivateKey.PemKey' must be an unencrypted RSA private key of at least ${RSA_BITS_MIN} bits, in PEM`,
  )
}
