/**
 * Node and service maintenance mode (`/v1/agent/maintenance`, `/v1/agent/service/maintenance/`), and configuration
 * reload (`/v1/agent/reload`). Source: agent/agent_endpoint.go.
 */

import { parseGoBool } from '../../../../base/go/flags.ts'
import { quoteGo } from '../../../../base/go/quote.ts'
import type { Authorizer } from '../../../../core/acl/authorizer.ts'
import { requirePermission } from '../../../../core/acl/denied.ts'
import type { HttpResponse } from '../../../../host/host.ts'
import { DOWN_ACCESSOR } from '../../../../model/acl/acl.ts'
import { NODE_MAINTENANCE, SERVICE_MAINTENANCE_PREFIX } from '../../../../model/catalog/health.ts'
import { requestOrigin } from '../../../../model/catalog/origin.ts'
import { ConsulError, isAclError } from '../../../../model/errors.ts'
import { HttpError } from '../../framework/errors.ts'
import { done, type Exchange, refuseNamespace } from '../../framework/exchange.ts'
import { LOOPBACK } from '../../framework/foreign-pages.ts'
import { token } from '../../framework/options.ts'
import { authorizer, unknownService, vetServiceUpdate } from '../../framework/permit.ts'
import { refuseOtherNode } from './if-node.ts'
import { authorizeCheckIds } from './permit-local.ts'
import { sharesService } from './shared-node.ts'
import { maintainShared } from './shared-writes.ts'

const WITHOUT_SERVERS =
  'the token cannot be checked without the servers; to reload anyway, send the agent SIGHUP, or use its acl.tokens.agent_recovery token'

export async function reload(exchange: Exchange): Promise<HttpResponse> {
  const { backend } = exchange
  await permitReload(exchange)
  await backend.self.reload()
  return done()
}

/** A reload may be what reconnects this agent to the servers, as after the renewal of an expired certificate. */
async function permitReload(exchange: Exchange): Promise<void> {
  let resolved: Authorizer | undefined
  try {
    resolved = await authorizer(exchange)
    requirePermission(resolved, 'agent', 'write', exchange.backend.self.nodeName)
  } catch (error) {
    // A client agent applies `acl.down_policy` instead of failing.
    if (!(error instanceof ConsulError) || (isAclError(error.code) && resolved?.accessor !== DOWN_ACCESSOR)) throw error
    throw new ConsulError(error.code, `${error.message}: ${WITHOUT_SERVERS}`, { cause: error })
  }
}

/** Ignored like other unknown parameters, these would take out the node instead of one service. */
const SERVICE_PARAMS = ['service', 'service-id', 'service_id']

export async function nodeMaintenance(exchange: Exchange): Promise<HttpResponse> {
  const enable = readEnable(exchange)
  refuseOtherNode(exchange)
  if (SERVICE_PARAMS.some((name) => exchange.params.has(name)))
    throw new HttpError(400, 'This request is for the whole node: for a service, use /v1/agent/service/maintenance/ID')
  authorizeCheckIds(await authorizer(exchange), exchange.backend.self, [NODE_MAINTENANCE])
  if (enable && exchange.context.sharedNode !== undefined && !isFromOwnMachine(exchange))
    throw new HttpError(400, NOT_THE_CALLERS_NODE)
  return maintain(exchange, '', enable)
}

const NOT_THE_CALLERS_NODE =
  'This agent is a server with proconsul.agentless.agent_api, so its maintenance mode would take out none of your ' +
  'services: use "consul maint -service=ID". For the server itself, send this request from its own machine'

/** A Unix socket has no remote address. */
function isFromOwnMachine({ request, backend }: Exchange): boolean {
  const host = request.remote.host.replace(/^::ffff:/, '')
  return host === '' || LOOPBACK.test(host) || host === backend.self.advertiseAddress
}

export async function serviceMaintenance(exchange: Exchange): Promise<HttpResponse> {
  const { rest: id, backend } = exchange
  if (id === '') throw new HttpError(400, 'Missing service ID')
  const enable = readEnable(exchange)
  refuseOtherNode(exchange)
  refuseNamespace(exchange)
  const shared = sharesService(exchange, id) && (await maintainShared(exchange, enable))
  if (shared) return shared
  const can = await authorizer(exchange)
  vetServiceUpdate(can, exchange, id)
  authorizeCheckIds(can, backend.self, [SERVICE_MAINTENANCE_PREFIX + id])
  if (!backend.self.services().some(({ service }) => service.ID === id)) {
    throw unknownService(id)
  }
  return maintain(exchange, id, enable)
}

async function maintain(exchange: Exchange, service: string, enable: boolean): Promise<HttpResponse> {
  const reason = exchange.params.get('reason')
  const origin = requestOrigin(exchange.request.remote.host, (await authorizer(exchange)).accessor)
  await exchange.backend.self.maintain({ service, enable, reason, token: token(exchange), origin })
  return done()
}

function readEnable({ params }: Exchange): boolean {
  if (!params.has('enable')) throw new HttpError(400, 'Missing value for enable')
  const text = params.get('enable')
  const enable = parseGoBool(text)
  if (enable === undefined) throw new HttpError(400, `Invalid value for enable: ${quoteGo(text)}`)
  return enable
}
