/**
 * Fake identity providers on 127.0.0.1: a JWKS server that is also an OIDC provider, and a Kubernetes API server. Tests
 * can inspect their requests and make them fail.
 */
import { createHash, createPublicKey, generateKeyPairSync, type KeyObject, randomBytes } from 'node:crypto'
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import { createServer as createSecureServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { type JWK, jwtVerify, SignJWT } from 'jose'
import { makeCertificate, newSerial } from '../../src/host/x509/certificate.ts'
import { newKey as newPrivateKey, pemOfKey } from '../../src/host/x509/keys.ts'

export interface SigningKey {
  id: string
  secret: KeyObject
  algorithm: string
  /** The public key, in the format of `JWTValidationPubKeys`. */
  pem: string
}

export function newKey(id = 'one', algorithm: 'ES256' | 'RS256' = 'ES256'): SigningKey {
  const { privateKey, publicKey } =
    algorithm === 'ES256'
      ? generateKeyPairSync('ec', { namedCurve: 'P-256' })
      : generateKeyPairSync('rsa', { modulusLength: 2048 })
  return { id, secret: privateKey, algorithm, pem: publicKey.export({ type: 'spki', format: 'pem' }).toString() }
}

export type JsonObject = Record<string, unknown>

/** Signs a JWT that expires in five minutes unless the claims override that. */
export function sign(key: SigningKey, overrides: JsonObject): Promise<string> {
  const now = Math.floor(Date.now() / 1000)
  const claims = { iat: now, exp: now + 300, ...overrides }
  return new SignJWT(claims).setProtectedHeader({ alg: key.algorithm, kid: key.id }).sign(key.secret)
}

export function publicJwk({ id, secret, algorithm }: SigningKey): JWK {
  const { d: _d, p: _p, q: _q, dp: _dp, dq: _dq, qi: _qi, ...jwk } = secret.export({ format: 'jwk' }) as JWK
  return { ...jwk, kid: id, alg: algorithm, use: 'sig' }
}

function listening(server: Server, host: string): Promise<number> {
  return new Promise((resolve, reject) => {
    server.once('error', reject).listen(0, host, () => resolve((server.address() as AddressInfo).port))
  })
}

function closed(server: Server): Promise<void> {
  server.closeAllConnections()
  return new Promise((resolve) => server.close(() => resolve()))
}

function json(response: ServerResponse, value: unknown, status = 200): void {
  response.writeHead(status, { 'Content-Type': 'application/json' }).end(JSON.stringify(value))
}

export interface Provider {
  /** Also the issuer of its tokens. */
  url: string
  keysUrl: string
  client: {
    id: string
    secret: string
    /** The only way in which the token endpoint accepts this client. */
    authentication:
      | 'client_secret_basic'
      | 'client_secret_post'
      | { key: SigningKey; audience: string; header?: JsonObject }
  }
  /** It checks a challenge either way. */
  advertisesPkce: boolean
  /** The published keys, of which the first signs. Tests may replace them. */
  keys: SigningKey[]
  /** Claims that are added to the ID token's defaults. */
  claims: JsonObject
  /** Writes a successful response of the token endpoint, instead of the usual JSON. */
  writeTokens?: ((tokens: Record<string, string>, response: ServerResponse) => void) | undefined
  /** Additional claims of the userinfo endpoint. */
  info: JsonObject
  /** Whether it denies every login. */
  deniesLogin: boolean
  /** The paths requested, in order. */
  requests: string[]
  close(): Promise<void>
}

/** Starts an OIDC provider that logs every user in without interaction. */
export async function startProvider(host = '127.0.0.1'): Promise<Provider> {
  const codes = new Map<string, { nonce: string; redirect: string; challenge: string | null }>()
  const server = createServer((request, response) => {
    handle(request, response).catch((error: unknown) => json(response, { error: String(error) }, 500))
  })
  const url = `http://${host}:${await listening(server, host)}`
  const provider: Provider = {
    url,
    keysUrl: `${url}/keys`,
    client: { id: 'consul-1.apps_example', secret: 'between us-_.~', authentication: 'client_secret_basic' },
    advertisesPkce: true,
    keys: [newKey('one', 'RS256')],
    claims: {},
    info: {},
    deniesLogin: false,
    requests: [],
    close: () => closed(server),
  }

  async function handle(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { pathname, searchParams } = new URL(request.url ?? '', url)
    provider.requests.push(pathname)
    switch (pathname) {
      case '/.well-known/openid-configuration':
        return json(response, {
          issuer: url,
          authorization_endpoint: `${url}/authorize`,
          token_endpoint: `${url}/token`,
          userinfo_endpoint: `${url}/userinfo`,
          jwks_uri: provider.keysUrl,
          response_types_supported: ['code'],
          subject_types_supported: ['public'],
          id_token_signing_alg_values_supported: ['RS256', 'ES256'],
          ...(provider.advertisesPkce && { code_challenge_methods_supported: ['S256'] }),
        })
      case '/keys':
        return json(response, { keys: provider.keys.map(publicJwk) })
      case '/authorize': {
        const code = randomBytes(8).toString('hex')
        const [nonce, redirect, challenge] = ['nonce', 'redirect_uri', 'code_challenge'].map(
          (name) => searchParams.get(name)!,
        )
        const callback = new URL(redirect!)
        codes.set(code, { nonce: nonce!, redirect: redirect!, challenge: challenge ?? null })
        const result = provider.deniesLogin ? 'error=access_denied&error_description=not+today' : `code=${code}`
        callback.search = `${result}&state=${searchParams.get('state')}`
        response.writeHead(302, { Location: callback.href }).end()
        return
      }
      case '/token': {
        const body = new URLSearchParams(await text(request))
        if (!(await isClient(provider, request.headers.authorization, body))) {
          return json(response, { error: 'invalid_client' }, 401)
        }
        const code = codes.get(body.get('code') ?? '')
        codes.delete(body.get('code') ?? '')
        const verifier = body.get('code_verifier')
        const challenge = verifier && createHash('sha256').update(verifier).digest('base64url')
        if (code?.redirect !== body.get('redirect_uri') || code?.challenge !== challenge) {
          return json(response, { error: 'invalid_grant', error_description: 'no such code' }, 400)
        }
        const claims = { iss: url, aud: provider.client.id, sub: 'someone', nonce: code!.nonce, ...provider.claims }
        const id_token = await sign(provider.keys[0]!, claims)
        const tokens = { access_token: 'for the rest', token_type: 'Bearer', id_token }
        return provider.writeTokens ? provider.writeTokens(tokens, response) : json(response, tokens)
      }
      case '/userinfo':
        if (request.headers.authorization !== 'Bearer for the rest') return json(response, {}, 401)
        return json(response, { sub: 'someone', ...provider.info })
      default:
        return json(response, {}, 404)
    }
  }
  return provider
}

async function isClient({ client }: Provider, header: string | undefined, body: URLSearchParams): Promise<boolean> {
  const { id, secret, authentication } = client
  if (authentication === 'client_secret_basic') {
    const credentials = `${encodeURIComponent(id)}:${encodeURIComponent(secret)}`.replaceAll('%20', '+')
    return header === `Basic ${btoa(credentials)}` && !body.has('client_secret')
  }
  if (header !== undefined || body.get('client_id') !== id) return false
  if (authentication === 'client_secret_post') return body.get('client_secret') === secret
  if (body.get('client_assertion_type') !== 'urn:ietf:params:oauth:client-assertion-type:jwt-bearer') return false
  const expected = { issuer: id, subject: id, audience: authentication.audience, requiredClaims: ['jti', 'exp'] }
  return jwtVerify(body.get('client_assertion') ?? '', createPublicKey(authentication.key.secret), expected).then(
    ({ protectedHeader }) =>
      Object.entries(authentication.header ?? {}).every(([name, value]) => protectedHeader[name] === value),
    () => false,
  )
}

export interface KubernetesApi {
  host: string
  /** The PEM of its CA certificate. */
  caCert: string
  /** The bearer token that the API requires. */
  reviewerToken: string
  /** Service accounts by their tokens. */
  accounts: Map<string, { namespace: string; name: string; uid: string; annotations?: Record<string, string> }>
  close(): Promise<void>
}

export async function startKubernetes(host = '127.0.0.1'): Promise<KubernetesApi> {
  const key = await newPrivateKey()
  const caCert = await makeCertificate({
    subject: 'kubernetes',
    serial: newSerial(),
    publicKey: createPublicKey(key),
    signer: { key },
    use: 'authority',
    purposes: ['server'],
    notBefore: Date.now() - 60_000,
    notAfter: Date.now() + 3_600_000,
    names: [{ type: 'ip', value: host }],
  })
  const reviewerToken = await sign(newKey(), { sub: 'system:serviceaccount:consul:auth-method' })
  const accounts: KubernetesApi['accounts'] = new Map()
  const server = createSecureServer({ key: pemOfKey(key), cert: caCert }, (request, response) => {
    handle(request, response).catch((error: unknown) => json(response, { message: String(error) }, 500))
  })

  async function handle(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const body = await text(request)
    const failed = (code: number, message: string) =>
      json(response, { kind: 'Status', apiVersion: 'v1', status: 'Failure', message, code }, code)
    if (request.headers.authorization !== `Bearer ${reviewerToken}`) return failed(401, 'Unauthorized')
    if (request.method === 'POST' && request.url === '/apis/authentication.k8s.io/v1/tokenreviews') {
      const review = JSON.parse(body) as { spec: { token: string } }
      const account = accounts.get(review.spec.token)
      const user = account && {
        username: `system:serviceaccount:${account.namespace}:${account.name}`,
        uid: account.uid,
      }
      const status = user === undefined ? { error: 'invalid bearer token', user: {} } : { authenticated: true, user }
      return json(response, { ...review, status }, 201)
    }
    const [, namespace, name] = /^\/api\/v1\/namespaces\/([^/]+)\/serviceaccounts\/([^/]+)$/.exec(request.url!) ?? []
    const account = [...accounts.values()].find((each) => each.namespace === namespace && each.name === name)
    if (account === undefined) return failed(404, `serviceaccounts "${name}" not found`)
    const { uid, annotations } = account
    json(response, { kind: 'ServiceAccount', apiVersion: 'v1', metadata: { name, namespace, uid, annotations } })
  }

  const port = await listening(server, host)
  return { host: `https://${host}:${port}`, caCert, reviewerToken, accounts, close: () => closed(server) }
}
