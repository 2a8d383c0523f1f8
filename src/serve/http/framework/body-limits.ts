/**
 * The body limit of each endpoint. The listener asks for it as soon as it has the request line, so an oversized body is
 * neither parsed nor, where Content-Length announces it, buffered. Consul limits only keys and transactions; the other
 * limits are far above real requests, and keep one request from stalling the thread that also runs Raft.
 */
import type { HttpRequest } from '../../../host/host.ts'
import { HttpError } from './errors.ts'

export const KV_ROUTE = '/v1/kv/'
export const TXN_ROUTE = '/v1/txn'

/** Endpoints that take a few short fields, or no body at all. Fits a login with a 64 KiB JWT and the largest `Meta`. */
const DEFAULT_BYTES_MAX = 128 << 10
/** One object with lists or certificates in it. Fits a system's whole CA bundle several times. */
const OBJECT_BYTES_MAX = 2 << 20
/** Generated documents, such as a policy or a config entry that names every service, and untruncated check output. */
const DOCUMENT_BYTES_MAX = 8 << 20
/** Registrations with all their checks. Encoded for RPC they grow up to four times (wire/rpc/rpc.ts). */
const REGISTRATION_BYTES_MAX = 32 << 20

/** By route pattern; routes that are not listed have `DEFAULT_BYTES_MAX`. */
export const ROUTE_BYTES_MAX: ReadonlyMap<string, number> = new Map([
  ['/v1/acl/auth-method', OBJECT_BYTES_MAX],
  ['/v1/acl/auth-method/', OBJECT_BYTES_MAX],
  ['/v1/acl/binding-rule', OBJECT_BYTES_MAX],
  ['/v1/acl/binding-rule/', OBJECT_BYTES_MAX],
  ['/v1/acl/role', OBJECT_BYTES_MAX],
  ['/v1/acl/role/', OBJECT_BYTES_MAX],
  ['/v1/acl/token', OBJECT_BYTES_MAX],
  ['/v1/acl/token/', OBJECT_BYTES_MAX],
  ['/v1/catalog/deregister', OBJECT_BYTES_MAX],
  ['/v1/connect/ca/configuration', OBJECT_BYTES_MAX],
  ['/v1/connect/intentions', OBJECT_BYTES_MAX],
  ['/v1/connect/intentions/', OBJECT_BYTES_MAX],
  ['/v1/connect/intentions/exact', OBJECT_BYTES_MAX],
  // Not parsed. Up to this size the error is Consul's, which names the much lower limit of gossip.
  ['/v1/event/fire/', OBJECT_BYTES_MAX],
  ['/v1/query', OBJECT_BYTES_MAX],
  ['/v1/query/', OBJECT_BYTES_MAX],
  ['/v1/session/create', OBJECT_BYTES_MAX],

  ['/v1/acl/policy', DOCUMENT_BYTES_MAX],
  ['/v1/acl/policy/', DOCUMENT_BYTES_MAX],
  ['/v1/agent/check/register', DOCUMENT_BYTES_MAX],
  ['/v1/agent/check/update/', DOCUMENT_BYTES_MAX],
  ['/v1/config', DOCUMENT_BYTES_MAX],

  ['/v1/agent/service/register', REGISTRATION_BYTES_MAX],
  ['/v1/catalog/register', REGISTRATION_BYTES_MAX],

  // Streamed to disk, never held whole.
  ['/v1/snapshot', Number.POSITIVE_INFINITY],
])

/** `limits.kv_max_value_size` and `limits.txn_max_req_len`. */
export interface ConfiguredLimits {
  kvValueBytesMax: number
  txnBytesMax: number
}

/** @returns 0 where the method has no body: the listener discards one that is sent anyway */
export function bodyLimit(method: string, pattern: string, configured: ConfiguredLimits): number {
  const hasBody = method === 'PUT' || method === 'POST' || (method === 'DELETE' && pattern === '/v1/operator/keyring')
  if (!hasBody) return 0
  if (pattern === KV_ROUTE) return configured.kvValueBytesMax
  if (pattern === TXN_ROUTE) return configured.txnBytesMax
  return ROUTE_BYTES_MAX.get(pattern) ?? DEFAULT_BYTES_MAX
}

/** In the form of Consul's message for keys. */
export function bodyTooLarge(request: HttpRequest, bytesMax: number): HttpError {
  const length = request.header('content-length')
  const size = length === undefined ? '' : `(${length} bytes)`
  return new HttpError(413, `Request body${size} too large, max size: ${bytesMax} bytes.`)
}
