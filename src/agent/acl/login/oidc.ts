/**
 * The OIDC authorization code flow: the provider authenticates the user in a browser and redirects back with a code,
 * which is exchanged here for an ID token. The protocol is implemented by `openid-client`, which is loaded at the first
 * login. Sources: OpenID Connect Core 1.0 section 3.1; Consul's internal/go-sso/oidcauth/oidc.go.
 */
import type { ServerMetadata } from 'openid-client'
import type { Log } from '../../../base/logging/log.ts'
import { messageOf } from '../../../base/message-of.ts'
import { claimsFrom, type Payload, refused } from '../../../core/login/claims.ts'
import type { TokenConfig } from '../../../core/login/config.ts'
import { type Identity, identityOfClaims } from '../../../core/login/identity.ts'
import { type Credentials, clientAuthentication } from './client-auth.ts'
import type { SendRequest } from './key-set.ts'
import { issuerAlias, type Provider, verifyIdToken } from './provider.ts'
import { isAllowedRedirect } from './redirects.ts'

/** The state of an authorization request in progress. */
export interface AuthRequest {
  redirect: string
  state: string
  nonce: string
  /** PKCE code verifier (RFC 7636). */
  verifier: string
}

export interface CodeFlow {
  /** @returns the authorization URL for the browser. Rejects with ConsulError refused */
  begin(authRequest: AuthRequest): Promise<string>
  /** @param now Unix time in seconds. Rejects with ConsulError refused */
  finish(authRequest: AuthRequest, code: string, now: number): Promise<Identity>
}

const TIMEOUT_MS = 30_000

/** @throws Error if the client's credentials are invalid */
export function codeFlow(
  sendRequest: SendRequest,
  provider: Provider,
  config: TokenConfig,
  log: Pick<Log, 'debug' | 'warn'>,
): CodeFlow {
  // The callback reaches this server without the `iss` parameter that some providers add, so do not require it.
  const metadata: ServerMetadata = { ...provider.metadata, authorization_response_iss_parameter_supported: false }
  const { code_challenge_methods_supported: challenges = [] } = metadata
  const usesPkce = config.OIDCClientUsePKCE ?? challenges.includes('S256')
  const authenticate = clientAuthentication(config, metadata.token_endpoint_auth_methods_supported)

  /** @param send performs the library's HTTP requests */
  async function open(
    redirect: string,
    send = (request: Fetch) => fetchVia(sendRequest, config, request),
    issuer = metadata.issuer,
  ) {
    const oidc = await import('openid-client')
    // `authenticate` adds the credentials.
    const client = new oidc.Configuration({ ...metadata, issuer }, config.OIDCClientID, {}, () => {})
    oidc.allowInsecureRequests(client)
    client[oidc.customFetch] = (url, { method, headers, body }) => {
      // The library normalizes the redirect URI, but providers compare it exactly.
      if (body instanceof URLSearchParams && body.has('redirect_uri')) body.set('redirect_uri', redirect)
      return send({ url, method, headers, body })
    }
    return { oidc, client }
  }

  async function exchangeCode({ redirect, state, nonce, verifier }: AuthRequest, code: string, now: number) {
    const callback = new URL(redirect)
    callback.search = new URLSearchParams({ code, state }).toString()
    const checks = {
      expectedState: state,
      expectedNonce: nonce,
      idTokenExpected: true,
      ...(usesPkce && { pkceCodeVerifier: verifier }),
    }
    // The library accepts only one issuer name, so the exchange runs once for the issuer and once for its alias, if
    // any. A code can be redeemed only once, so both runs share one HTTP response.
    let response: Promise<Response> | undefined
    const sendOnce = async (request: Fetch) => {
      const send = (credentials: Credentials) => fetchVia(sendRequest, config, withCredentials(request, credentials))
      response ??= authenticate(send, state, now)
      return (await response).clone()
    }
    const grant = async (issuer: string) => {
      const { oidc, client } = await open(redirect, sendOnce, issuer)
      return oidc.authorizationCodeGrant(client, callback, checks)
    }
    const alias = issuerAlias(metadata.issuer)
    try {
      return await Promise.any([metadata.issuer, ...(alias === undefined ? [] : [alias])].map(grant))
    } catch (error) {
      const [first] = (error as AggregateError).errors
      throw refused(`Provider login failed: Error exchanging oidc code: ${rootMessage(first)}`)
    }
  }

  async function fetchUserInfo(
    { oidc, client }: Awaited<ReturnType<typeof open>>,
    token: string,
    subject: string,
  ): Promise<Payload> {
    if (metadata.userinfo_endpoint === undefined) return {}
    try {
      return await oidc.fetchUserInfo(client, token, subject)
    } catch (error) {
      log.warn('error reading /userinfo endpoint', { error: rootMessage(error) })
      return {}
    }
  }

  return {
    async begin({ redirect, state, nonce, verifier }) {
      if (redirect === '') throw refused('missing redirect_uri')
      if (!isAllowedRedirect(redirect, config.AllowedRedirectURIs)) {
        throw refused(`unauthorized redirect_uri: ${redirect}`)
      }
      const { oidc, client } = await open(redirect)
      const values = config.OIDCACRValues.join(' ')
      const challenge = usesPkce ? await oidc.calculatePKCECodeChallenge(verifier) : ''
      const url = oidc.buildAuthorizationUrl(client, {
        redirect_uri: redirect,
        scope: ['openid', ...config.OIDCScopes].join(' '),
        state,
        nonce,
        ...(values !== '' && { acr_values: values }),
        ...(usesPkce && { code_challenge: challenge, code_challenge_method: 'S256' }),
      })
      return url.href
    },

    async finish(authRequest, code, now) {
      const tokens = await exchangeCode(authRequest, code, now)
      try {
        const verified = await verifyIdToken(provider, config, tokens.id_token!, now, config.OIDCClientID)
        const { nonce: _, ...claims } = verified
        const info = await fetchUserInfo(await open(authRequest.redirect), tokens.access_token, String(claims.sub))
        const all = { ...claims, ...info }
        if (config.VerboseOIDCLogging) log.debug('OIDC provider response', { claims: JSON.stringify(all) })
        return identityOfClaims(config, claimsFrom(all, config))
      } catch (error) {
        throw refused(`Token verification failed: ${messageOf(error)}`)
      }
    },
  }
}

interface Fetch {
  url: string
  method: string
  headers: Record<string, string>
  body: unknown
}

function withCredentials(request: Fetch, { headers, form = {} }: Credentials): Fetch {
  const body = new URLSearchParams(String(request.body))
  for (const [name, value] of Object.entries(form)) body.set(name, value)
  return { ...request, headers: { ...request.headers, ...headers }, body }
}

/** Sends the library's requests through the agent's own HTTP client. */
async function fetchVia(
  sendRequest: SendRequest,
  config: TokenConfig,
  { url, method, headers, body }: Fetch,
): Promise<Response> {
  const {
    status,
    contentType,
    body: bytes,
  } = await sendRequest({
    method: method === 'POST' ? 'POST' : 'GET',
    url,
    headers,
    timeoutMs: TIMEOUT_MS,
    body: body instanceof URLSearchParams || typeof body === 'string' ? String(body) : '',
    ...(config.OIDCDiscoveryCACert !== '' && { ca: config.OIDCDiscoveryCACert }),
  })
  return new Response(Buffer.from(bytes), { status, headers: { 'content-type': contentType } })
}

/**
 * The most specific message of a library error: the provider's error description if there is one, or else the root
 * cause.
 */
function rootMessage(error: unknown): string {
  const { error: code, error_description: description } = error as { error?: unknown; error_description?: unknown }
  if (typeof code === 'string') return typeof description === 'string' ? `${code}: ${description}` : code
  if (!(error instanceof Error)) return messageOf(error)
  if (error.cause instanceof Response) return `${error.message}: ${error.cause.status}`
  return error.cause instanceof Error ? rootMessage(error.cause) : error.message
}
