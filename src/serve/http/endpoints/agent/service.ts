/**
 * `/v1/agent/service/:id`: a local service with its content hash. Given a hash, the request blocks until the hash
 * changes, which is how proxies watch their registration (agent/agent.go, LocalBlockingQuery).
 */

import { firstSlice, type Slices } from '../../../../base/slices.ts'
import { type Instant, NANOS_PER_MS } from '../../../../base/text/units.ts'
import { requirePermission } from '../../../../core/acl/denied.ts'
import type { HttpResponse } from '../../../../host/host.ts'
import type { NodeService } from '../../../../model/catalog/catalog.ts'
import type { QueryOptions } from '../../../../model/query.ts'
import { agentServiceJson } from '../../../../wire/json/rows.ts'
import { HttpError } from '../../framework/errors.ts'
import { contextOf, type Exchange, refuseNamespace } from '../../framework/exchange.ts'
import { compactDocument } from '../../framework/lists.ts'
import { readWait } from '../../framework/options.ts'
import { authorizer } from '../../framework/permit.ts'
import { type AccessCheck, whileAuthorized } from '../../framework/revocation.ts'
import { serviceHash } from './service-hash.ts'
import { readShared, sharesService } from './shared-node.ts'

const WAIT_DEFAULT_MS = 300_000
const WAIT_MS_MAX = 600_000
/** Maximum jitter added to a wait, to avoid a thundering herd. */
const WAIT_JITTER_FRACTION = 1 / 16

export async function localService(exchange: Exchange): Promise<HttpResponse> {
  const shared = sharesService(exchange, exchange.rest) && exchange.rest !== '' && (await readSharedService(exchange))
  if (shared) return shared
  if (exchange.params.get('hash') === '') return readService(exchange, undefined)
  const check: AccessCheck = (authorizer) => {
    const found = findService(exchange)
    if (found !== undefined) requirePermission(authorizer, 'service', 'read', found.Service)
  }
  return whileAuthorized(exchange, check, (signal) => readService(exchange, signal))
}

function findService({ backend, rest }: Exchange): NodeService | undefined {
  return backend.self.services().find(({ service }) => service.ID === rest)?.service
}

/** @param signal undefined for a non-blocking request */
async function readService(exchange: Exchange, signal: AbortSignal | undefined): Promise<HttpResponse> {
  const until = deadlineOf(exchange)
  const { rest, params, backend } = exchange
  const { self } = backend
  const known = params.get('hash')
  for (;;) {
    // Resolve the token again, since it may have lost permissions during the wait.
    const can = await authorizer(exchange)
    const found = findService(exchange)
    if (found === undefined) throw new HttpError(404, `unknown service ID: ${rest}`)
    requirePermission(can, 'service', 'read', found.Service)
    const hash = await hashFor(exchange, found)
    const leftMs = until - backend.now()
    if (known === hash && leftMs > 0 && signal?.aborted === false) {
      if (findService(exchange) !== found || (await self.nextChange(leftMs, signal))) continue
    }
    return serviceResponse(exchange, found, hash)
  }
}

/** The servers end a blocking query whose token loses the permission. @returns undefined for an unknown ID */
async function readSharedService(exchange: Exchange): Promise<HttpResponse | undefined> {
  const until = deadlineOf(exchange)
  const { rest: ServiceID, params, backend } = exchange
  const context = contextOf(exchange)
  for (let blocking: QueryOptions = {}; ;) {
    const { Index, Instances } = await readShared(exchange, { ServiceID, ...blocking }, context)
    const found = Instances[0]?.Service
    if (found === undefined) return undefined
    const hash = await hashFor(exchange, found)
    const leftMs = Math.floor(until - backend.now())
    const isOver = leftMs <= 0 || context.signal?.aborted || backend.stopping.aborted
    if (params.get('hash') !== hash || isOver) return serviceResponse(exchange, found, hash)
    blocking = { MinQueryIndex: Index, MaxQueryTime: leftMs * NANOS_PER_MS }
  }
}

/** Validates the request's options. */
function deadlineOf(exchange: Exchange): Instant {
  const options: QueryOptions = {}
  readWait(exchange, options)
  refuseNamespace(exchange)
  const { backend } = exchange
  const requestedMs = (options.MaxQueryTime ?? 0) / NANOS_PER_MS || WAIT_DEFAULT_MS
  return backend.now() + Math.min(requestedMs, WAIT_MS_MAX) * (1 + backend.random.float() * WAIT_JITTER_FRACTION)
}

function serviceResponse(exchange: Exchange, service: NodeService, hash: string): HttpResponse {
  const { datacenter } = exchange.backend.self
  const response = compactDocument(exchange, service, () => agentServiceJson(service, datacenter, hash))
  response.headers.push('X-Consul-Contenthash', hash)
  return response
}

/** Requests for a large service take turns, so only the first one computes its hash. */
function hashFor(exchange: Exchange, service: NodeService): string | Promise<string> {
  return firstSlice(hashOf(service)) ?? exchange.context.slicer.run(exchange, hashOf(service))
}

/** Cached hashes. Services are immutable, and every waiting proxy rechecks its own on any local change. */
const hashes = new WeakMap<NodeService, string>()

function* hashOf(service: NodeService): Slices<string> {
  const known = hashes.get(service)
  if (known !== undefined) return known
  const hash = yield* serviceHash(() => agentServiceJson(service, ''))
  hashes.set(service, hash)
  return hash
}
