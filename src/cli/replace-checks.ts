/**
 * Registers a service with an agent, and replaces the checks of earlier `-check` flags. The agent's API cannot do that in
 * one request: it keeps a check's status when its target changes, and `replace-existing-checks` also ends maintenance
 * mode and removes the checks of others.
 */
import type { CheckDefinition } from '../api/endpoints/agent.ts'
import { ApiError, type Consul, type HealthCheck, type ServiceDefinition } from '../api/index.ts'
import { fold } from '../base/text/text.ts'
import { withoutUrlSecrets } from '../base/text/url-secrets.ts'
import { withoutPassword } from '../base/text/without-password.ts'
import { serviceCheckId } from '../model/catalog/health.ts'

/** Whether flags give a check this ID. Any other belongs to a file or another program, and may guard the instance. */
export function isOfFlags(checkId: string, serviceId: string): boolean {
  const base = fold(serviceCheckId(serviceId, '', 0, 1))
  return fold(checkId).startsWith(base) && /^(:\d+|:replacing:\d+)?$/.test(checkId.slice(base.length))
}

export async function readFlagChecks({ agent }: Consul, serviceId: string): Promise<HealthCheck[]> {
  const all = Object.values(await agent.checks())
  return all.filter(({ ServiceID, CheckID }) => fold(ServiceID) === fold(serviceId) && isOfFlags(CheckID, serviceId))
}

/**
 * The instance has a check after every step, so an interrupted command never leaves it healthy for lack of one.
 * @returns the IDs of the earlier checks that it has removed
 */
export async function registerWithChecks(consul: Consul, service: ServiceDefinition): Promise<string[]> {
  const { agent } = consul
  const id = service.ID || service.Name || ''
  const earlier = await readFlagChecks(consul, id)
  const before = earlier.length === 0 ? undefined : (await agent.services())[earlier[0]!.ServiceID]
  const hasMoved = (before?.Address ?? '') !== (service.Address ?? '') || (before?.Port ?? 0) !== (service.Port ?? 0)
  const inService = earlier.filter(({ Status }) => Status !== 'critical')
  // The ID of a check changes with the number of flags, and its status must survive that.
  const Checks = (service.Checks ?? []).map((check): CheckDefinition => {
    const same = inService.find((each) => statusApplies(each, check, hasMoved))
    return same === undefined ? check : { ...check, Status: same.Status === 'passing' ? 'passing' : 'warning' }
  })
  const wanted = new Map(Checks.map((check, at) => [fold(serviceCheckId(id, '', at, Checks.length)), check]))
  const outdated = inService.filter((check) => {
    const definition = wanted.get(fold(check.CheckID))
    return definition !== undefined && !statusApplies(check, definition, hasMoved)
  })
  const interim = outdated.length === 0 ? [] : Checks.map((check, at) => ({ ...check, CheckID: interimId(id, at) }))
  // Another run may have removed it, for which Consul responds with 404.
  const remove = (checkId: string) =>
    agent.deregisterCheck(checkId).catch((error: unknown) => {
      if (!(error instanceof ApiError && error.status === 404)) throw error
    })
  if (interim.length > 0) {
    await agent.registerService({ ...service, Checks: interim })
    for (const { CheckID } of outdated) await remove(CheckID)
  }
  await agent.registerService({ ...service, Checks })
  const removed = earlier.map(({ CheckID }) => CheckID).filter((checkId) => !wanted.has(fold(checkId)))
  for (const checkId of new Set([...removed, ...interim.map(({ CheckID }) => CheckID)])) await remove(checkId)
  return removed
}

const interimId = (serviceId: string, at: number) => `service:${serviceId}:replacing:${at + 1}`

/**
 * Whether a check got its status from the target of the new definition. An agent shows a target only in the output. A
 * heartbeat, and a probe whose output is discarded, are taken to be about the instance's address and port.
 */
function statusApplies({ Type, Output }: HealthCheck, definition: CheckDefinition, hasMoved: boolean): boolean {
  const { HTTP, TCP, GRPC } = definition
  const type = HTTP ? 'http' : TCP ? 'tcp' : GRPC ? 'grpc' : 'ttl'
  if (Type !== type) return false
  const target = HTTP ?? TCP ?? GRPC
  if (target === undefined || Output === '') return !hasMoved
  // Such as "HTTP GET URL: 200 OK" or "TCP connect ADDRESS: Success". What an agent hides depends on its version.
  const result = Output.split(' ').slice(2).join(' ')
  return [target, withoutPassword(target), withoutUrlSecrets(target)].some((shown) => result.startsWith(`${shown}: `))
}
