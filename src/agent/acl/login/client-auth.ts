/**
 * Authenticates this server at an OIDC provider's token endpoint. Sources: OpenID Connect Core 1.0 section 9; RFC 7523.
 */
import { createPrivateKey, type KeyObject } from 'node:crypto'
import type { ClientAssertion } from '../../../core/login/client-assertion.ts'
import type { TokenConfig } from '../../../core/login/config.ts'

/** Credentials to add to a token request. */
export interface Credentials {
  headers?: Record<string, string>
  form?: Record<string, string>
}

/**
 * Sends one token request with the client's credentials.
 * @param unique a value that no other request has
 * @param now Unix time in seconds
 */
export type Authenticate = (
  send: (credentials: Credentials) => Promise<Response>,
  unique: string,
  now: number,
) => Promise<Response>

const JWT_BEARER = 'urn:ietf:params:oauth:client-assertion-type:jwt-bearer'
const ASSERTION_TTL_S = 300
/** Allows for a clock that is ahead of the provider's. */
const BACKDATE_S = 10
const RSA_BITS_MIN = 2048

/**
 * @param supported the provider's `token_endpoint_auth_methods_supported`
 * @throws Error if the assertion's key is invalid
 */
export function clientAuthentication(config: TokenConfig, supported: readonly string[] | undefined): Authenticate {
  return config.assertion === undefined ? bySecret(config, supported) : byAssertion(config, config.assertion)
}

/**
 * A provider lists the methods of all its clients, and may accept only one of them from this client. So both are tried,
 * as in Go's oauth2 package, and the one that has worked goes first from then on.
 */
function bySecret(config: TokenConfig, supported: readonly string[] = ['client_secret_basic']): Authenticate {
  const { OIDCClientID: id, OIDCClientSecret: secret } = config
  const basic: Credentials = { headers: { authorization: `Basic ${btoa(`${escaped(id)}:${escaped(secret)}`)}` } }
  const post: Credentials = { form: { client_id: id, client_secret: secret } }
  let preferred = supported.includes('client_secret_basic') ? basic : post
  return async (send) => {
    const [first, second] = preferred === basic ? [basic, post] : [post, basic]
    const response = await send(first)
    if (response.ok) return response
    const retried = await send(second)
    if (retried.ok) preferred = second
    // An error that is not about the client's credentials says more.
    return retried.ok || (await rejectsClient(response)) ? retried : response
  }
}

async function rejectsClient(response: Response): Promise<boolean> {
  if (response.status === 401) return true
  const body = (await response
    .clone()
    .json()
    .catch(() => null)) as { error?: unknown } | null
  return body?.error === 'invalid_client'
}

/** Escapes as Go's oauth2 package does. `openid-client` also escapes `-_.~`, which some providers do not decode. */
function escaped(text: string): string {
  return encodeURIComponent(text)
    .replace(/[!'()*]/g, (char) => `%${char.charCodeAt(0).toString(16).toUpperCase()}`)
    .replaceAll('%20', '+')
}

function byAssertion(config: TokenConfig, { audience, pemKey }: ClientAssertion): Authenticate {
  const { OIDCClientID: id, OIDCDiscoveryURL } = config
  const key = rsaKey(pemKey)
  // Some providers accept a single audience only as a string.
  const aud = audience.length > 1 ? audience : (audience[0] ?? OIDCDiscoveryURL)
  return async (send, jti, now) => {
    const { SignJWT } = await import('jose')
    const iat = Math.floor(now) - BACKDATE_S
    const client_assertion = await new SignJWT({
      iss: id,
      sub: id,
      aud,
      jti,
      iat,
      nbf: iat,
      exp: iat + ASSERTION_TTL_S,
    })
      .setProtectedHeader({ alg: 'RS256', typ: 'JWT' })
      .sign(key)
    return send({ form: { client_id: id, client_assertion_type: JWT_BEARER, client_assertion } })
  }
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
