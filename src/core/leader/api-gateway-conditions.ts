/**
 * The status conditions of API gateways and their routes. Types, reasons and messages are Consul's: clients match them,
 * and a Consul leader rewrites a status that differs in any of them.
 */
import type { Slices } from '../../base/slices.ts'
import type { ResourceReference } from '../../model/config-entries/common.ts'
import type { ApiGateway } from '../../model/config-entries/config-entry.ts'
import type { GoTime } from '../../model/time.ts'
import { mapInSteps } from '../store/mesh/each-service.ts'

type StoredCondition = NonNullable<ApiGateway['Status']['Conditions']>[number]

export interface Condition {
  Type: string
  Status: 'True' | 'False'
  Reason: string
  Message: string
  Resource: ResourceReference
}

/** Conditions about an entry as a whole have an empty reference. */
const WHOLE_ENTRY: ResourceReference = { Kind: '', Name: '', SectionName: '' }

function condition(Type: string, holds: boolean, Reason: string, Message: string, Resource = WHOLE_ENTRY): Condition {
  return { Type, Status: holds ? 'True' : 'False', Reason, Message, Resource }
}

export function gatewayAccepted(hasAllCertificates: boolean): Condition {
  return hasAllCertificates
    ? condition('Accepted', true, 'Accepted', 'gateway is valid')
    : condition('Accepted', false, 'InvalidCertificates', 'gateway references invalid certificates')
}

/** @param error names the missing certificate */
export function listenerResolved(listener: ResourceReference, error: string | undefined): Condition {
  return error === undefined
    ? condition('ResolvedRefs', true, 'ResolvedRefs', 'resolved refs', listener)
    : condition('ResolvedRefs', false, 'InvalidCertificateRef', error, listener)
}

export function listenerConflicted(listener: ResourceReference, conflicted: boolean): Condition {
  const message = 'TCP-based listeners currently only support binding a single route'
  return conflicted
    ? condition('Conflicted', true, 'RouteConflict', message, listener)
    : condition('Conflicted', false, 'NoConflict', 'listener has no route conflicts', listener)
}

/** @param error why the discovery chain of the route's service is unusable */
export function routeAccepted(error: string | undefined): Condition {
  return error === undefined
    ? condition('Accepted', true, 'Accepted', 'route is valid')
    : condition('Accepted', false, 'InvalidDiscoveryChain', error)
}

export function routeWithoutServices(): Condition {
  return condition('Accepted', false, 'NoUpstreamServicesTargeted', 'route must target at least one upstream service')
}

export function routeBound(parent: ResourceReference, error: string | undefined): Condition {
  return error === undefined
    ? condition('Bound', true, 'Bound', 'successfully bound route', parent)
    : condition('Bound', false, 'FailedToBind', error, parent)
}

export function gatewayNotFound(parent: ResourceReference): Condition {
  return condition('Bound', false, 'GatewayNotFound', 'gateway was not found', parent)
}

/**
 * Returns the conditions to store, sorted, or undefined if the stored ones are equivalent. A condition that has not
 * changed keeps its transition time.
 */
export function* updatedConditions(
  stored: readonly StoredCondition[] | null,
  wanted: readonly Condition[],
  now: GoTime,
): Slices<StoredCondition[] | undefined> {
  const existing = new Map(yield* mapInSteps(stored ?? [], (each) => [contentKey(each), each] as const))
  const keyed = yield* mapInSteps(wanted, (each) => ({ key: contentKey(each), condition: each }))
  if (keyed.length === (stored?.length ?? 0) && keyed.every(({ key }) => existing.has(key))) return undefined
  keyed.sort((a, b) => (a.key < b.key ? -1 : 1))
  return yield* mapInSteps(
    keyed,
    ({ key, condition }) => existing.get(key) ?? { ...condition, LastTransitionTime: now },
  )
}

export function referenceKey({ Kind, Name, SectionName }: ResourceReference): string {
  return `${Kind}\0${Name}\0${SectionName}`
}

function contentKey({ Type, Resource, Status, Reason, Message }: Omit<StoredCondition, 'LastTransitionTime'>): string {
  return [Type, referenceKey(Resource ?? WHOLE_ENTRY), Status, Reason, Message].join('\0')
}
