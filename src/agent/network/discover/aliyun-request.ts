/** Signs calls to Alibaba Cloud's RPC-style APIs with signature V3, which keeps credentials out of the URL. */
import { createHash, createHmac } from 'node:crypto'
import { type ApiRequest, percentEncode } from './api.ts'
import { stringAt } from './json.ts'
import type { DiscoverHost } from './provider.ts'

const ALGORITHM = 'ACS3-HMAC-SHA256'

export interface AliyunCredentials {
  id: string
  secret: string
  /** "" unless the credentials are temporary. */
  token: string
}

export interface AliyunCall {
  endpoint: string
  action: string
  version: string
  /** Parameters without a value are omitted. */
  query: Record<string, string | undefined>
}

const sha256 = (text: string) => createHash('sha256').update(text).digest('hex')

export function timestampOf(host: Pick<DiscoverHost, 'date'>): string {
  return new Date(host.date()).toISOString().replace(/\.\d+/, '')
}

export function isThrottled(_: number, body: unknown): boolean {
  return stringAt(body, 'Code').startsWith('Throttling')
}

/** A signature is valid for one request. */
export function signedRequest(
  { endpoint, action, version, query }: AliyunCall,
  { id, secret, token }: AliyunCredentials,
  host: Pick<DiscoverHost, 'date' | 'random'>,
): ApiRequest {
  const url = new URL(endpoint)
  const bodyHash = sha256('')
  // In the order in which they are signed.
  const signed = {
    host: url.host,
    'x-acs-action': action,
    'x-acs-content-sha256': bodyHash,
    'x-acs-date': timestampOf(host),
    ...(token !== '' && { 'x-acs-security-token': token }),
    'x-acs-signature-nonce': Buffer.from(host.random.bytes(16)).toString('hex'),
    'x-acs-version': version,
  }
  const parameters = Object.keys(query)
    .sort()
    .flatMap((name) => (query[name] ? [`${percentEncode(name)}=${percentEncode(query[name])}`] : []))
    .join('&')
  const lines = Object.entries(signed).map(([name, value]) => `${name}:${value}\n`)
  const names = Object.keys(signed).join(';')
  const canonical = ['POST', url.pathname, parameters, lines.join(''), names, bodyHash].join('\n')
  const signature = createHmac('sha256', secret)
    .update(`${ALGORITHM}\n${sha256(canonical)}`)
    .digest('hex')
  const Authorization = `${ALGORITHM} Credential=${id},SignedHeaders=${names},Signature=${signature}`
  return {
    method: 'POST',
    url: `${url.origin}${url.pathname}?${parameters}`,
    headers: { ...signed, Authorization, Accept: 'application/json' },
    isTransient: isThrottled,
  }
}
