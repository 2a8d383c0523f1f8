/**
 * The writes of the agent API on a server with `agent_api`: they go to the shared node (model/catalog/shared-node.ts).
 * An ID that is not there is passed to the local handler, which responds to an unknown one as any agent does.
 */

import { formatGoDuration } from '../../../../base/go/duration.ts'
import { quoteGo } from '../../../../base/go/quote.ts'
import { requirePermission } from '../../../../core/acl/denied.ts'
import type { HttpResponse } from '../../../../host/host.ts'
import type { CheckSettings } from '../../../../model/catalog/check-settings.ts'
import {
  ADDED_CHECK_SETTINGS,
  BASE_CHECK_SETTINGS,
  type CheckStatus,
  type HealthCheck,
  type HealthCheckDefinition,
  NO_DEFINITION,
  serviceCheckId,
} from '../../../../model/catalog/health.ts'
import { requestOrigin } from '../../../../model/catalog/origin.ts'
import { sharedCheckError, sharedServiceError } from '../../../../model/catalog/shared-node.ts'
import type { CheckRegistration } from '../../../backend.ts'
import {
  type CheckDefinition,
  type ServiceDefinition,
  serviceRegistrations,
  standaloneCheckRegistration,
} from '../../decode/definitions.ts'
import { HttpError } from '../../framework/errors.ts'
import { done, type Exchange } from '../../framework/exchange.ts'
import { authorizer } from '../../framework/permit.ts'
import { isOwnCheck, isOwnService, readShared, sharedRequest } from './shared-node.ts'

/** Undefined if the shared node lacks the service or check */
type Outcome = Promise<HttpResponse | undefined>

const NO_THRESHOLDS =
  'SuccessBeforePassing, FailuresBeforeWarning and FailuresBeforeCritical cannot be set on a server with ' +
  'proconsul.agentless.agent_api: set passing_threshold and critical_threshold in proconsul.external_checks'

const NO_CONDITIONAL_TAGS =
  'ConditionalTags cannot be set on a server with proconsul.agentless.agent_api: register with a client agent'

export async function registerSharedService(
  exchange: Exchange,
  definition: ServiceDefinition,
  replaceExistingChecks: boolean,
): Promise<HttpResponse> {
  const { backend } = exchange
  const { sidecarPorts } = backend.self
  // Scripts are refused below, for a reason that enabling them would not remove.
  const options = { replaceExistingChecks, scriptsAllowed: true, services: [], sidecarPorts }
  const { service: Service, checks } = serviceRegistrations(definition, '', options)[0]!
  refuse(definition.conditionalTags?.length ? NO_CONDITIONAL_TAGS : sharedServiceError(definition.service))
  const Checks = checks.map((each, at) =>
    catalogCheck(each, serviceCheckId(Service.ID, each.check.CheckID, at, checks.length)),
  )
  if (isOwnService(backend.self, Service.ID) || Checks.some(({ CheckID }) => isOwnCheck(backend.self, CheckID))) {
    requirePermission(await authorizer(exchange), 'service', 'write', Service.Service)
    throw ownIdConflict()
  }
  const request = { ...sharedRequest(exchange), Service, Checks, ReplaceChecks: replaceExistingChecks }
  await exchange.call('Agentless.RegisterService', request)
  return doneWith(exchange, Service.ID)
}

export async function registerSharedCheck(exchange: Exchange, definition: CheckDefinition): Outcome {
  const { backend } = exchange
  const registration = standaloneCheckRegistration(definition, '', { scriptsAllowed: true })
  const Check = catalogCheck(registration, registration.check.CheckID)
  if (isOwnCheck(backend.self, Check.CheckID)) {
    // Only a token that may write the service learns of the conflict.
    const [owner] = (await readShared(exchange, { ServiceID: Check.ServiceID })).Instances
    if (owner === undefined) return undefined
    requirePermission(await authorizer(exchange), 'service', 'write', owner.Service.Service)
    throw ownIdConflict()
  }
  const { Found } = await exchange.call('Agentless.RegisterCheck', { ...sharedRequest(exchange), Check })
  return Found ? done() : undefined
}

export async function deregisterShared(exchange: Exchange, ServiceID: string, CheckID: string): Outcome {
  const request = {
    ...sharedRequest(exchange),
    ServiceID,
    CheckID,
    Origin: requestOrigin(exchange.request.remote.host),
  }
  const { Found } = await exchange.call('Agentless.Deregister', request)
  return Found ? doneWith(exchange, ServiceID) : undefined
}

export async function maintainShared(exchange: Exchange, Enable: boolean): Outcome {
  const { rest: ServiceID, params } = exchange
  const Origin = requestOrigin(exchange.request.remote.host)
  const request = { ...sharedRequest(exchange), ServiceID, Enable, Reason: params.get('reason'), Origin }
  return (await exchange.call('Agentless.Maintenance', request)).Found ? done() : undefined
}

export async function renewShared(exchange: Exchange, Status: CheckStatus, Output: string): Outcome {
  const { rest: CheckID, backend } = exchange
  const args = { ...sharedRequest(exchange), CheckID, Status, Output }
  const { Outcome } = backend.peek('Agentless.Renew', args) ?? (await exchange.call('Agentless.Renew', args))
  if (Outcome === 'unknown') return undefined
  if (Outcome === 'no-ttl') throw new HttpError(500, `CheckID ${quoteGo(CheckID)} does not have associated TTL`)
  return doneWith(exchange, backend.self.checks().find(({ check }) => check.CheckID === CheckID)?.check.ServiceID)
}

/**
 * Ends a write to a shared service. If this server still has a copy from before the setting was enabled, it is removed,
 * since no request would reach it any more.
 */
async function doneWith(exchange: Exchange, serviceId: string | undefined): Promise<HttpResponse> {
  const { backend } = exchange
  const copy = backend.self.services().find(({ service, configured }) => service.ID === serviceId && !configured)
  if (copy !== undefined && (await authorizer(exchange)).allowed('service', 'write', copy.service.Service))
    await backend.self.deregisterService(copy.service.ID)
  return done()
}

/** The check with its definition, as the catalog stores it. @throws HttpError if it cannot run without an agent */
function catalogCheck({ check, run }: CheckRegistration, CheckID: string): HealthCheck {
  const interval = run.Interval > 0 && { Interval: formatGoDuration(run.Interval) }
  const timeout = run.Timeout > 0 && { Timeout: formatGoDuration(run.Timeout) }
  // The leader takes the tags from the service.
  const stored = { ...check, ...interval, ...timeout, CheckID, ServiceTags: null, Definition: definitionOf(run) }
  refuse(sharedCheckError(stored))
  const threshold = Math.max(run.SuccessBeforePassing, run.FailuresBeforeWarning, run.FailuresBeforeCritical)
  // An agent ignores the thresholds of a TTL check.
  if (threshold > 1 && run.TTL <= 0) refuse(NO_THRESHOLDS)
  return stored
}

const BASE_NAMES = Object.keys(BASE_CHECK_SETTINGS) as (keyof CheckSettings)[]
const ADDED_NAMES = Object.keys(ADDED_CHECK_SETTINGS) as (keyof CheckSettings)[]

/** A stored definition omits the later settings if they are unset. `H2PingUseTLS` is set by default. */
function definitionOf(run: CheckSettings): HealthCheckDefinition {
  const settings: Record<string, unknown> = { ...NO_DEFINITION }
  for (const name of BASE_NAMES) settings[name] = run[name]
  for (const name of ADDED_NAMES) {
    if (run[name] && (name !== 'H2PingUseTLS' || run.H2PING !== '')) settings[name] = run[name]
  }
  return settings as HealthCheckDefinition
}

function ownIdConflict(): HttpError {
  return new HttpError(409, "The service ID or a check ID is taken by this server's configuration files: use another")
}

function refuse(problem: string | undefined): void {
  if (problem !== undefined) throw new HttpError(400, problem)
}
