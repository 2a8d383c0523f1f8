/**
 * The Kubernetes auth method: validates a service account token with the TokenReview API. An annotation on the account
 * may override its name. Source: Consul's agent/consul/authmethod/kubeauth/k8s.go.
 */

import { quoteGo } from '../../../base/go/quote.ts'
import type { Log } from '../../../base/logging/log.ts'
import { messageOf } from '../../../base/message-of.ts'
import { trimTrailing } from '../../../base/text/trim.ts'
import type { Millis } from '../../../base/text/units.ts'
import { refused } from '../../../core/login/claims.ts'
import type { KubernetesConfig } from '../../../core/login/config.ts'
import type { ServiceAccount } from '../../../core/login/identity.ts'
import type { Host, OutboundRequest, OutboundResponse } from '../../../host/host.ts'
import { parseUrl } from '../../../host/http-client/url.ts'
import { sleep } from '../../../host/sleep.ts'
import type { SendRequest } from './key-set.ts'
import { jsonOf, jwtFormatError } from './signatures.ts'

const NAME_ANNOTATION = 'consul.hashicorp.com/service-name'
const TIMEOUT_MS = 30_000
/** As in client-go. */
const RETRIES_MAX = 10
const HAS_SCHEME = /^[a-z][a-z\d+.-]*:\/\//i

export interface KubernetesDeps extends Pick<Host, 'now' | 'wake'> {
  send: SendRequest
  log: Pick<Log, 'error'>
}

/** The fields of a Kubernetes API response that are used here. */
interface Reply {
  message?: unknown
  metadata?: { annotations?: Record<string, unknown> }
  status?: { authenticated?: unknown; error?: unknown; user?: { username?: unknown; uid?: unknown } }
}

/** @throws ConsulError refused */
export async function serviceAccount(
  deps: KubernetesDeps,
  config: KubernetesConfig,
  token: string,
): Promise<ServiceAccount> {
  const malformed = jwtFormatError(token)
  if (malformed !== undefined) throw refused(`failed to parse and validate JWT: ${malformed}`)
  const review = { kind: 'TokenReview', apiVersion: 'authentication.k8s.io/v1', spec: { token } }
  const { status = {} } = await call(deps, config, '/apis/authentication.k8s.io/v1/tokenreviews', review)
  const failed = (reason: string) => refused(`lookup failed: ${reason}`)
  if (typeof status.error === 'string' && status.error !== '') throw failed(status.error)
  if (status.authenticated !== true) throw failed('service account jwt not valid')
  const parts = String(status.user?.username ?? '').split(':')
  const [system, kind, namespace = '', account = ''] = parts
  if (parts.length !== 4) throw failed('unexpected username format')
  if (system !== 'system' || kind !== 'serviceaccount') throw failed('username returned is not a service account')
  const accountPath = `/api/v1/namespaces/${encodeURIComponent(namespace)}/serviceaccounts/${encodeURIComponent(account)}`
  const { metadata } = await call(deps, config, accountPath).catch((error: Error) => {
    throw refused(`annotation lookup failed: ${error.message}`)
  })
  const name = metadata?.annotations?.[NAME_ANNOTATION]
  return { namespace, name: typeof name === 'string' ? name : account, uid: String(status.user?.uid ?? '') }
}

async function call(deps: KubernetesDeps, config: KubernetesConfig, path: string, body?: object): Promise<Reply> {
  const response = await sendWithRetries(deps, {
    method: body === undefined ? 'GET' : 'POST',
    url: baseOf(config.Host) + path,
    headers: {
      Accept: 'application/json',
      Authorization: `Bearer ${config.ServiceAccountJWT}`,
      ...(body !== undefined && { 'Content-Type': 'application/json' }),
    },
    body: body === undefined ? '' : JSON.stringify(body),
    ca: config.CACert,
    timeoutMs: TIMEOUT_MS,
  }).catch((error: Error) => {
    throw refused(error.message)
  })
  const reply = parseReply(response.body)
  if (response.status >= 200 && response.status <= 299 && reply !== undefined) return reply
  const error =
    typeof reply?.message === 'string' ? reply.message : `the Kubernetes API responded with ${response.reason}`
  if (response.status === 401 || response.status === 403) {
    deps.log.error("the Kubernetes API rejected an auth method's ServiceAccountJWT", { error })
  }
  throw refused(error)
}

async function sendWithRetries(
  { send, now, wake }: KubernetesDeps,
  request: OutboundRequest,
): Promise<OutboundResponse> {
  const deadline = now() + request.timeoutMs
  for (let retries = 0; ; retries++) {
    const response = await send(request)
    const delay = retryDelay(response)
    if (delay === undefined || retries === RETRIES_MAX || now() + delay >= deadline) return response
    await sleep({ now, wake }, delay)
  }
}

/** Throttled requests are retried, and so are server errors that carry `Retry-After`. */
function retryDelay({ status, headers }: OutboundResponse): Millis | undefined {
  const seconds = /^\d+$/.exec(headers?.['retry-after'] ?? '')?.[0]
  if (status === 429) return Number(seconds ?? 1) * 1000
  return status >= 500 && seconds !== undefined ? Number(seconds) * 1000 : undefined
}

function parseReply(body: Uint8Array): Reply | undefined {
  try {
    return jsonOf(body)
  } catch {
    return undefined
  }
}

/** @returns an error message if the API server's address is invalid */
export function hostError(host: string): string | undefined {
  try {
    const { path } = parseUrl(withScheme(host))
    return HAS_SCHEME.test(host) || path === '' || path === '/'
      ? undefined
      : `host must be a URL or a host:port pair: ${quoteGo(host)}`
  } catch (error) {
    return messageOf(error)
  }
}

function baseOf(host: string): string {
  return trimTrailing(withScheme(host), '/')
}

/** A bare host, with or without a port, defaults to HTTPS. */
function withScheme(host: string): string {
  return HAS_SCHEME.test(host) ? host : `https://${host}`
}
