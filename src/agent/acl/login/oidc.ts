/**
 * The OIDC authorization code flow: the provider authenticates the user in a browser and redirects back with a code,
 * which is exchanged here for an ID token. Of the provider's responses it reads only what a login depends on, since many
 * providers deviate from the standard in the rest. Sources: OpenID Connect Core 1.0 sections 3.1 and 5.3; RFC 7636;
 * Consul's internal/go-sso/oidcauth/oidc.go.
 */
import { createHash } from 'node:crypto'
import { attempt } from '../../../base/attempt.ts'
import type { Log } from '../../../base/logging/log.ts'
import { messageOf } from '../../../base/message-of.ts'
import { claimsFrom, type Payload, refused, registeredOfIdToken } from '../../../core/login/claims.ts'
import type { TokenConfig } from '../../../core/login/config.ts'
import { type Identity, identityOfClaims } from '../../../core/login/identity.ts'
import type { OutboundRequest } from '../../../host/host.ts'
import { type Credentials, clientAuthentication, type TokenResponse } from './client-auth.ts'
import type { SendRequest } from './key-set.ts'
import { type Provider, verifyIdToken } from './provider.ts'
import { isAllowedRedirect } from './redirects.ts'
import { jsonOf, readClaims } from './signatures.ts'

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
  const { metadata } = provider
  const { OIDCClientID: client, OIDCDiscoveryCACert: ca } = config
  const usesPkce = config.OIDCClientUsePKCE ?? listOf(metadata.code_challenge_methods_supported)?.includes('S256')
  const authenticate = clientAuthentication(config, {
    tokenEndpoint: String(metadata.token_endpoint),
    methods: listOf(metadata.token_endpoint_auth_methods_supported),
  })

  /** A browser is sent to one of them, so no other scheme will do. */
  function endpoint(name: string): URL {
    const url = attempt(() => new URL(String(metadata[name])))
    if (url?.protocol === 'https:' || url?.protocol === 'http:') return url
    throw refused(`the provider's ${name} is not an HTTP URL`)
  }

  function send(name: string, { method, headers, body }: Pick<OutboundRequest, 'method' | 'headers' | 'body'>) {
    const request = { method, url: endpoint(name).href, headers: { accept: 'application/json', ...headers }, body }
    return sendRequest({ ...request, timeoutMs: TIMEOUT_MS, ...(ca !== '' && { ca }) })
  }

  async function exchangeCode({ redirect, state, verifier }: AuthRequest, code: string, now: number) {
    const grant = { grant_type: 'authorization_code', code, redirect_uri: redirect }
    async function post({ headers, form }: Credentials): Promise<TokenResponse> {
      const { status, body } = await send('token_endpoint', {
        method: 'POST',
        headers: { 'content-type': 'application/x-www-form-urlencoded', ...headers },
        body: String(new URLSearchParams({ ...grant, ...(usesPkce && { code_verifier: verifier }), ...form })),
      })
      // Some providers respond with a form, and some report an error with the status 200.
      const fields =
        attempt(() => jsonOf(body)) ?? Object.fromEntries(new URLSearchParams(Buffer.from(body).toString()))
      return { isOk: status >= 200 && status <= 299 && !fields.error, status, fields }
    }
    const { isOk, status, fields } = await authenticate(post, state, now)
    const { error, error_description: description, access_token: accessToken, id_token: idToken } = fields
    if (!isOk && typeof error !== 'string') throw new Error(`unexpected HTTP status ${status}`)
    if (!isOk) throw new Error(typeof description === 'string' ? `${error}: ${description}` : `${error}`)
    if (typeof accessToken !== 'string' || accessToken === '') throw new Error('server response missing access_token')
    return { accessToken, idToken }
  }

  /** @returns the claims of an ID token that was issued to this client, for this login */
  async function verify(idToken: unknown, expectedNonce: string, now: number): Promise<Payload> {
    if (typeof idToken !== 'string') throw new Error('No id_token found in response.')
    const { nonce, ...claims } = await verifyIdToken(provider, config, idToken, now, client)
    if (nonce !== expectedNonce) throw new Error('Invalid ID token nonce.')
    if (typeof claims.sub !== 'string') throw new Error('the ID token has no subject (sub)')
    if (Array.isArray(claims.aud) && claims.aud.length > 1 && (claims.azp ?? client) !== client) {
      throw new Error('the ID token was issued to another client (azp)')
    }
    return claims
  }

  async function fetchUserInfo(token: string, subject: unknown): Promise<Payload> {
    const request = { method: 'GET', headers: { authorization: `Bearer ${token}` }, body: '' } as const
    const { status, contentType, body } = await send('userinfo_endpoint', request)
    if (status !== 200) throw new Error(`unexpected HTTP status ${status}`)
    const info = contentType.startsWith('application/jwt') ? userInfoOfJwt(Buffer.from(body).toString()) : jsonOf(body)
    if (info.sub !== subject) throw new Error('its subject (sub) is not that of the ID token')
    return info
  }

  /** Like JSON, it is trusted because of where it comes from. */
  function userInfoOfJwt(jwt: string): Payload {
    const { payload, claims } = readClaims(jwt, (reason) => new Error(reason), registeredOfIdToken)
    const isForClient = claims.audience.length === 0 || claims.audience.includes(client)
    if (isForClient && (claims.issuer || metadata.issuer) === metadata.issuer) return payload
    throw new Error('it names another issuer or audience')
  }

  /** A login goes on without it. */
  async function userInfo(token: string, subject: unknown): Promise<Payload> {
    try {
      return metadata.userinfo_endpoint ? await fetchUserInfo(token, subject) : {}
    } catch (error) {
      log.warn('error reading /userinfo endpoint', { error: messageOf(error) })
      return {}
    }
  }

  return {
    async begin({ redirect, state, nonce, verifier }) {
      if (redirect === '') throw refused('missing redirect_uri')
      if (!isAllowedRedirect(redirect, config.AllowedRedirectURIs)) {
        throw refused(`unauthorized redirect_uri: ${redirect}`)
      }
      const values = config.OIDCACRValues.join(' ')
      const challenge = createHash('sha256').update(verifier).digest('base64url')
      const parameters = {
        client_id: client,
        response_type: 'code',
        redirect_uri: redirect,
        scope: ['openid', ...config.OIDCScopes].join(' '),
        state,
        nonce,
        ...(values !== '' && { acr_values: values }),
        ...(usesPkce && { code_challenge: challenge, code_challenge_method: 'S256' }),
      }
      const url = endpoint('authorization_endpoint')
      for (const [name, value] of Object.entries(parameters)) url.searchParams.append(name, value)
      return url.href
    },

    async finish(authRequest, code, now) {
      const { accessToken, idToken } = await exchangeCode(authRequest, code, now).catch((error: unknown) => {
        throw refused(`Provider login failed: Error exchanging oidc code: ${messageOf(error)}`)
      })
      try {
        const claims = await verify(idToken, authRequest.nonce, now)
        const all = { ...claims, ...(await userInfo(accessToken, claims.sub)) }
        if (config.VerboseOIDCLogging) log.debug('OIDC provider response', { claims: JSON.stringify(all) })
        return identityOfClaims(config, claimsFrom(all, config), claims.sub)
      } catch (error) {
        throw refused(`Token verification failed: ${messageOf(error)}`)
      }
    },
  }
}

function listOf(value: unknown): unknown[] | undefined {
  return Array.isArray(value) ? value : undefined
}
