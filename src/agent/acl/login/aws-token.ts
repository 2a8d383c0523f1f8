/**
 * Parses the bearer token of an `aws-iam` login into the requests that the server sends to AWS: a signed
 * sts:GetCallerIdentity and, inside its headers, a signed iam:GetRole or iam:GetUser. The token is untrusted, so the
 * destination, the parameters and the headers must all be on an allowlist. Pure. Format: token.go of
 * hashicorp/consul-awsauth.
 */
import { canonicalHeaderName } from '../../../base/go/header.ts'
import { quoteGo } from '../../../base/go/quote.ts'
import { messageOf } from '../../../base/message-of.ts'
import type { AwsIamConfig } from '../../../core/login/aws-config.ts'
import { refused } from '../../../core/login/claims.ts'
import { ENTITY_HEADER_PREFIX, SERVER_ID_HEADER } from '../../../host/aws/login-headers.ts'
import { validateHeaders } from '../../../host/http-client/request.ts'
import { type HttpUrl, parseUrl } from '../../../host/http-client/url.ts'

/** A POST request that is safe to send. */
export interface SignedRequest {
  url: string
  headers: Record<string, string>
  body: string
}

export interface LoginRequests {
  caller: SignedRequest
  /** Only with `EnableIAMEntityDetails`. */
  entity?: SignedRequest & { kind: 'Role' | 'User' }
}

/** A token with session credentials and an entity request has about 6 kB. */
const TOKEN_LENGTH_MAX = 64 * 1024
const HEADERS_MAX = 64
/** How much of an invalid value an error message repeats. */
const QUOTED_LENGTH_MAX = 128

/**
 * Stricter than Consul's `sts.*.amazonaws.com`, which also matches hosts that any AWS customer can control, such as the
 * S3 bucket `sts.x.s3.amazonaws.com`.
 */
const REGION = String.raw`[a-z]{2}(?:-gov)?-[a-z]+-\d{1,2}`

interface Service {
  name: 'STS' | 'IAM'
  /** The hosts that a token may send its request to. */
  publicHost: RegExp
  /** Further hosts of AWS that a request to a configured endpoint may be signed for. */
  otherHost: RegExp
}

const STS: Service = {
  name: 'STS',
  publicHost: new RegExp(String.raw`^sts(-fips)?((\.${REGION})?\.amazonaws\.com|\.${REGION}\.api\.aws)$`),
  otherHost: new RegExp(String.raw`^(vpce-[a-z\d-]+\.)?sts(-fips)?\.${REGION}(\.vpce)?\.amazonaws\.com(\.cn)?$`),
}
const IAM: Service = {
  name: 'IAM',
  publicHost: /^iam(-fips)?((\.us-gov)?\.amazonaws\.com|\.(global|us-gov)\.api\.aws)$/,
  otherHost: /^iam\.cn-north-1\.amazonaws\.com\.cn$/,
}

/** Consul's defaults for `X-Amz-*` headers, and what AWS's SDKs sign besides. */
const ALLOWED_HEADERS: ReadonlySet<string> = new Set([
  ...['algorithm', 'content-sha256', 'credential', 'date', 'security-token', 'signature', 'signedheaders'].map(
    (name) => `x-amz-${name}`,
  ),
  ...['accept', 'accept-encoding', 'authorization', 'content-length', 'content-type', 'date', 'host', 'user-agent'],
  ...['amz-sdk-invocation-id', 'amz-sdk-request', 'amz-sdk-retry', 'x-amzn-trace-id'],
  SERVER_ID_HEADER.toLowerCase(),
  ...['Method', 'URL', 'Headers', 'Body'].map((part) => `${ENTITY_HEADER_PREFIX}${part}`.toLowerCase()),
])

/** Anchored, so that AWS and this server cannot read different lists of signed headers. */
const AUTHORIZATION =
  /^AWS4-(?:HMAC|ECDSA-P256)-SHA256 Credential=[\w./+-]+, ?SignedHeaders=([a-z\d_;-]+), ?Signature=[\da-f]+$/
const FORM = /^application\/x-www-form-urlencoded(?:; ?charset=utf-8)?$/i
/** Excludes encoded names and `;`, which form parsers disagree about. */
const FORM_FIELD = /^([A-Za-z]+)=((?:[\w+=,.@-]|%[\da-fA-F]{2})*)$/
const BASE64 = /^[A-Za-z\d+/]*={0,2}$/

/** Headers by lowercase name. */
type Headers = ReadonlyMap<string, readonly string[]>

const quote = (text: string) => quoteGo(text.slice(0, QUOTED_LENGTH_MAX))

/** @returns an error message if a configured endpoint is invalid */
export function endpointsError(config: AwsIamConfig): string | undefined {
  for (const key of ['STSEndpoint', 'IAMEndpoint'] as const) {
    try {
      if (config[key] !== '' && urlOf(config[key]).query !== undefined) return `${key} is invalid: it has a query`
    } catch (error) {
      return `${key} is invalid: ${messageOf(error)}`
    }
  }
  return undefined
}

/** @throws ConsulError refused */
export function readLoginToken(bearer: string, config: AwsIamConfig): LoginRequests {
  const { method, url, headers, body } = decodeToken(bearer)
  if (method !== 'POST') throw refused('iam_http_request_method must be POST')
  const fields = readForm('iam_request_body', body, ['GetCallerIdentity'], ['Version'])
  const caller = signedRequest(STS, config, url, headers, body, fields)
  return config.EnableIAMEntityDetails ? { caller, entity: entityRequest(headers, config) } : { caller }
}

function decodeToken(bearer: string): { method: string; url: HttpUrl; headers: Headers; body: string } {
  try {
    if (bearer.length > TOKEN_LENGTH_MAX) throw new Error(`longer than ${TOKEN_LENGTH_MAX} bytes`)
    // Keys are case-insensitive, as in Go.
    const token = new Map(entriesOf(bearer, 'the token').map(([key, value]) => [key.toLowerCase(), value]))
    const text = (key: string) => {
      const value = token.get(key) ?? ''
      if (typeof value !== 'string') throw new Error(`${key} is not a string`)
      return value
    }
    const decoded = (key: string) => {
      const encoded = text(key).replace(/[\r\n]/g, '')
      if (!BASE64.test(encoded)) throw new Error(`${key} is not base64`)
      return Buffer.from(encoded, 'base64').toString()
    }
    return {
      method: text('iam_http_request_method'),
      headers: readHeaders(decoded('iam_request_headers'), 'iam_request_headers'),
      url: urlOf(decoded('iam_request_url')),
      body: decoded('iam_request_body'),
    }
  } catch (error) {
    throw refused(`invalid token: ${messageOf(error)}`)
  }
}

function entityRequest(outer: Headers, config: AwsIamConfig): NonNullable<LoginRequests['entity']> {
  const [method, url, headers, body] = ['Method', 'URL', 'Headers', 'Body'].map((part) => {
    const name = ENTITY_HEADER_PREFIX + part
    const values = outer.get(name.toLowerCase()) ?? []
    if (values.length === 0) throw refused(`missing header ${quoteGo(name)}`)
    if (values.length > 1) throw refused(`invalid value for header ${quoteGo(name)} (expected 1 item)`)
    return values[0]!
  }) as [string, string, string, string]
  if (method !== 'POST') throw refused(`${ENTITY_HEADER_PREFIX}Method must be POST`)
  const where = `iam_request_headers[${ENTITY_HEADER_PREFIX}Body]`
  const fields = readForm(where, body, ['GetRole', 'GetUser'], ['Version', 'RoleName', 'UserName'])
  const [kind, other] = fields.get('Action') === 'GetRole' ? (['Role', 'User'] as const) : (['User', 'Role'] as const)
  if (!fields.has(`${kind}Name`) || fields.has(`${other}Name`)) {
    throw refused(`${where} error: invalid request body ${quote(body)}`)
  }
  const parsedHeaders = readHeaders(headers, `${ENTITY_HEADER_PREFIX}Headers`)
  return { kind, ...signedRequest(IAM, config, urlOf(url), parsedHeaders, body, fields) }
}

function signedRequest(
  service: Service,
  config: AwsIamConfig,
  url: HttpUrl,
  headers: Headers,
  body: string,
  fields: ReadonlyMap<string, string>,
): SignedRequest {
  const base = destination(service, config[`${service.name}Endpoint`], url)
  // AWS also reads parameters from the query, where another `Action` could override the body's.
  for (const field of url.query?.split('&') ?? []) {
    const [, name = '', value] = FORM_FIELD.exec(field) ?? []
    if (field !== '' && (value === undefined || fields.get(name) !== value)) {
      throw refused(`invalid ${service.name} URL: its query may only repeat fields of the body`)
    }
  }
  return {
    url: `${base}${url.path || '/'}${url.query ? `?${url.query}` : ''}`,
    // The host is signed, so it stays the same at a configured endpoint.
    headers: { ...forwardedHeaders(headers, config), Host: url.host },
    body,
  }
}

/** @returns the URL that the request's path is appended to */
function destination({ name, publicHost, otherHost }: Service, endpoint: string, url: HttpUrl): string {
  const host = url.host.toLowerCase().replace(/:443$/, '')
  const configured = endpoint === '' ? undefined : urlOf(endpoint)
  // A configured endpoint may be a reverse proxy, which routes by host and path.
  const isKnown =
    publicHost.test(host) ||
    (configured !== undefined && (otherHost.test(host) || host === configured.host.toLowerCase().replace(/:443$/, '')))
  if (!isKnown) throw refused(`invalid ${name} hostname: ${quote(url.host)}`)
  const path = url.path.replace(/\/$/, '')
  if (path !== '' && path !== configured?.path.replace(/\/$/, '')) {
    throw refused(`invalid ${name} URL: unexpected path ${quote(url.path)}`)
  }
  if (configured !== undefined) return endpoint.replace(/\/?(?:#.*)?$/s, '')
  if (url.scheme !== 'https') throw refused(`invalid ${name} URL: the scheme must be https`)
  return `https://${host}`
}

/** Unsigned headers that AWS does not need are dropped: the signature stays valid without them. */
function forwardedHeaders(headers: Headers, config: AwsIamConfig): Record<string, string> {
  const joined = (name: string) => headers.get(name.toLowerCase())?.join(',') ?? ''
  const authorization = joined('Authorization')
  if (authorization === '') throw refused('missing Authorization header')
  const signed = AUTHORIZATION.exec(authorization)?.[1]?.split(';')
  if (signed === undefined) throw refused('the Authorization header is not an AWS Signature Version 4')
  if (!FORM.test(joined('Content-Type'))) throw refused('Content-Type must be application/x-www-form-urlencoded')
  if (config.ServerIDHeaderValue !== '') {
    const serverId = joined(SERVER_ID_HEADER)
    if (serverId === '') throw refused(`missing header ${quoteGo(SERVER_ID_HEADER)}`)
    if (serverId !== config.ServerIDHeaderValue) {
      throw refused(`expected ${quoteGo(config.ServerIDHeaderValue)} but got ${quote(serverId)}`)
    }
    if (!signed.includes(SERVER_ID_HEADER.toLowerCase())) throw refused("header wasn't signed")
  }
  const isNeeded = (name: string) =>
    signed.includes(name) || name.startsWith('x-amz-') || name === 'authorization' || name === 'content-type'
  const isAllowed = (name: string) =>
    ALLOWED_HEADERS.has(name) || config.AllowedSTSHeaderValues.some((each) => each.toLowerCase() === name)
  const names = [...headers.keys()].filter(isNeeded)
  const unknown = names.find((name) => !isAllowed(name))
  if (unknown !== undefined)
    throw refused(`invalid request header: ${canonicalHeaderName(unknown).slice(0, QUOTED_LENGTH_MAX)}`)
  return Object.fromEntries(names.map((name) => [canonicalHeaderName(name), joined(name)]))
}

/** @param where names the form in error messages. @returns its fields, with values still percent-encoded */
function readForm(where: string, form: string, actions: string[], others: string[]): Map<string, string> {
  const invalid = (reason: string) => refused(`${where} error: ${reason}`)
  const fields = new Map<string, string>()
  for (const field of form.split('&').filter((each) => each !== '')) {
    const [, name = '', value] = FORM_FIELD.exec(field) ?? []
    if (value === undefined) throw invalid(`malformed field ${quote(field)}`)
    if (name !== 'Action' && !others.includes(name)) throw invalid(`unexpected field ${quote(name)}`)
    if (fields.has(name)) throw invalid(`duplicate field ${quote(name)}`)
    fields.set(name, value)
  }
  const action = fields.get('Action') ?? ''
  if (action === '') throw invalid('missing field "Action"')
  if (!actions.includes(action)) throw invalid(`unexpected value Action=[${action.slice(0, QUOTED_LENGTH_MAX)}]`)
  return fields
}

/** @param json maps each name to its values. @param what names it in error messages */
function readHeaders(json: string, what: string): Headers {
  const entries = entriesOf(json, what)
  if (entries.length > HEADERS_MAX) throw refused(`${what} has more than ${HEADERS_MAX} headers`)
  const headers = new Map<string, string[]>()
  for (const [name, values] of entries) {
    if (!Array.isArray(values) || !values.every((value) => typeof value === 'string')) {
      throw refused(`${what}: ${quote(name)} is not a list of strings`)
    }
    if (validateHeaders({ [name]: values }) !== undefined) throw refused(`${what}: ${quote(name)} is malformed`)
    if (headers.has(name.toLowerCase())) throw refused(`${what}: duplicate header ${quote(name)}`)
    headers.set(name.toLowerCase(), values)
  }
  return headers
}

function entriesOf(json: string, what: string): [string, unknown][] {
  try {
    const value: unknown = JSON.parse(json)
    if (typeof value === 'object' && value !== null && !Array.isArray(value)) return Object.entries(value)
  } catch {
    // The parser's message would quote the token.
  }
  throw refused(`${what} is not a JSON object`)
}

function urlOf(text: string): HttpUrl {
  try {
    const url = parseUrl(text)
    if ((url.scheme === 'https' || url.scheme === 'http') && url.host !== '') return url
  } catch {
    // The parser's message would quote the query, which may hold a signature.
  }
  throw refused(`url is invalid: ${quote(text.split('?', 1)[0]!)}`)
}
