/**
 * The declaration of an HTTP endpoint. The router, the body limits, event streams, the OpenAPI document and the
 * endpoint reference (`npm run docs`) all derive from the declarations in `endpoints/`.
 *
 * Declarations refer to schemas, parameters, headers and RPC methods by name only, so an agent loads none of those
 * tables until the OpenAPI document is requested.
 */
import type { Permission as AclPermission, RequiredPermissions } from '../../../core/acl/required-permissions.ts'
import type { Method } from '../../../model/rpc.ts'
import type { RpcBackend } from '../../backend.ts'
import type { HeaderName } from '../openapi/components/headers.ts'
import type { ParameterName } from '../openapi/components/parameters.ts'
import type { SchemaName } from '../openapi/components/schemas.ts'
import type { Handler } from './exchange.ts'

export type Endpoint = (ReadEndpoint | WriteEndpoint) & Serving

/** With `readWorkers`, read workers serve the GET requests, so the handler must do with what a worker has. */
type Serving = { readWorkers: true; handler: Handler<RpcBackend> } | { readWorkers?: never; handler: Handler }

interface EndpointBase {
  /** An exact path, or a prefix followed by `{name}`, which matches the rest of the path, slashes included. */
  path: `/${string}`
  /** The handler receives every method, and responds to OPTIONS and unsupported methods itself. */
  anyMethod?: true
  /**
   * The `{name}` part of the path may contain `//` and `..`: a GET tries the literal path before it redirects to the
   * normalized one.
   */
  literalPath?: true
  /**
   * The prefix of another endpoint with the same data. `block_endpoints` also rejects a request if it would reject that
   * prefix with the same `{name}`, so that a new endpoint opens nothing that an existing configuration blocks.
   */
  blockedWith?: `/${string}/`
  /** The response is a stream or an archive, which `/v1/follow` cannot carry. */
  streaming?: true
  /** Operations that the handler distinguishes by a suffix after `{name}`, such as `/execute`. */
  subpaths?: Readonly<Record<`/${string}`, Methods<'GET' | 'DELETE'>>>
}

interface ReadEndpoint extends EndpointBase {
  methods: Methods<'GET' | 'DELETE'> & { PUT?: never; POST?: never; DELETE?: { body?: never } }
  bodyLimit?: never
}

interface WriteEndpoint extends EndpointBase {
  methods: Methods<HttpMethod>
  bodyLimit: BodyLimit
}

export type HttpMethod = 'GET' | 'PUT' | 'POST' | 'DELETE'

/** At least one method. The `Allow` header lists them in declaration order. */
type Methods<M extends HttpMethod> = { [One in M]: Record<One, Operation> & Partial<Record<M, Operation>> }[M]

/**
 * Bytes, or the name of a configured limit. A handler enforces a configured limit itself, with Consul's error message.
 */
export type BodyLimit = number | 'kvValueBytesMax' | 'txnBytesMax'

export interface Operation {
  /** One line, without a final period. */
  summary: string
  permission: Permission
  parameters?: readonly ParameterName[]
  body?: SchemaName | 'binary' | 'text'
  /** Body of a 200 response; a list if parameters or headers select among several. Absent if there is no body. */
  response?: Content | readonly Content[]
  /** Headers of status 200. */
  headers?: readonly HeaderName[]
  /** Other statuses that are regular results rather than errors. */
  statuses?: Readonly<Record<number, OtherStatus>>
  /** Supports blocking queries, by index or hash, and so can be followed as an event stream. */
  blocking?: true
}

interface OtherStatus extends Pick<Operation, 'response' | 'headers'> {
  description: string
}

/** A JSON schema by name (`[]`: an array of it, `?`: nullable), or a media type other than JSON. */
export type Content = SchemaName | `${SchemaName}${'[]' | '?' | '[]?'}` | 'binary' | 'text' | 'gzip' | 'html' | 'events'

/**
 * The ACL permissions that an operation checks. The handler or its RPC methods enforce them, because they depend on the
 * names in the request. An end-to-end test compares each declaration with what a running agent enforces.
 */
export type Permission = RequiredPermissions | { rpc: readonly Method[] }

export const NO_PERMISSION: RequiredPermissions = {}

/**
 * Declares permissions without which the request is denied. Only those that apply to the particular request are
 * checked.
 */
export const requires = (...refused: AclPermission[]): RequiredPermissions => ({ refused })

/** Declares permissions that filter the results: items that the token may not read are omitted. */
export const filteredBy = (...filtered: AclPermission[]): RequiredPermissions => ({ filtered })

/**
 * Declares that the operation requires the permissions of these RPC methods, which its handler calls
 * (core/acl/required-permissions.ts).
 */
export const viaRpc = (...rpc: Method[]): Permission => ({ rpc })

/** A declaration, prepared for the router. */
export interface Route {
  /** The path up to its `{name}`. A final slash matches every path below. */
  pattern: string
  /** Allowed methods, without OPTIONS; empty with `anyMethod`. */
  methods: readonly string[]
  endpoint: Endpoint
}

export function toRoute(endpoint: Endpoint): Route {
  const { path, anyMethod, methods, subpaths = {} } = endpoint
  const declared = [methods, ...Object.values(subpaths)].flatMap(Object.keys)
  return { pattern: path.split('{', 1)[0]!, methods: anyMethod ? [] : [...new Set(declared)], endpoint }
}

export interface RouteOperation {
  method: string
  /** The route's pattern. */
  pattern: string
  /** A key of `subpaths`, or "". */
  subpath: string
  /** The full OpenAPI path template. */
  path: string
  /** The `{name}` that follows the pattern, if any. */
  pathParameter: string | undefined
  operation: Operation
}

/** Every declared operation of a route, those of subpaths last. */
export function operationsOf({ pattern, endpoint }: Route): RouteOperation[] {
  const pathParameter = endpoint.path.slice(pattern.length + 1, -1) || undefined
  return Object.entries({ '': endpoint.methods, ...endpoint.subpaths }).flatMap(([subpath, methods]) =>
    Object.entries(methods as Record<string, Operation>).map(([method, operation]) => {
      return { method, pattern, subpath, path: endpoint.path + subpath, pathParameter, operation }
    }),
  )
}
