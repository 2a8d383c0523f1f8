/**
 * Instance selection (`proconsul.instance_selection`): which instances of a service a lookup returns, given the
 * locality of the agent that was asked. The agent applies it to DNS lookups, and the servers to prepared queries.
 */
import { SliceCounter, type Slices } from '../../base/slices.ts'
import { fold } from '../../base/text/text.ts'
import { type HealthCheck, NODE_MAINTENANCE, SERVICE_MAINTENANCE_PREFIX } from './health.ts'
import type { CheckServiceNode } from './health-methods.ts'
import type { Locality } from './node.ts'
import { isCommonRole } from './roles.ts'
import { causesOf } from './unsynced-check.ts'

/** Each execution of a prepared query carries all policies, since only the servers know the query's service. */
export const POLICIES_MAX = 100

export interface SelectionPolicy {
  /** A service name in lower case, or a prefix followed by `*`. */
  Service: string
  /** The narrowest scope to try. */
  Prefer?: 'zone' | 'region'
  /** A scope needs this many healthy instances, and at least one. */
  MinHealthy?: number
  /** A scope needs this share of its own instances to be healthy. */
  MinHealthyPercent?: number
  Weighted?: boolean
  /** Returns unhealthy instances if there is no healthy one. */
  FailOpen?: boolean
  /**
   * Like `FailOpen`, except for lookups by one of these folded tags. It replaces that field, so that a server that
   * drops it does not fail open at all.
   */
  FailOpenExcept?: string[] | null
}

/** An agent's settings. */
export interface InstanceSelection {
  Region: string
  Zone: string
  /** The first match applies; see `byPrecedence`. */
  Policies: SelectionPolicy[] | null
}

/** What a lookup counts as healthy. */
export interface HealthRule {
  onlyPassing: boolean
  ignoredChecks?: ReadonlySet<string>
}

/** Sorts exact names first, and then prefixes from the longest. */
export function byPrecedence({ Service: a }: ForServices, { Service: b }: ForServices): number {
  return Number(a.endsWith('*')) - Number(b.endsWith('*')) || b.length - a.length
}

export function policyFor(
  selection: Pick<InstanceSelection, 'Policies'> | undefined,
  service: string,
): SelectionPolicy | undefined {
  return selection?.Policies ? entryFor(selection.Policies, service) : undefined
}

type ForServices = Pick<SelectionPolicy, 'Service'>

/** @param entries in order of precedence */
export function entryFor<Entry extends ForServices>(entries: readonly Entry[], service: string): Entry | undefined {
  const name = fold(service)
  return entries.find(({ Service: pattern }) =>
    pattern.endsWith('*') ? name.startsWith(pattern.slice(0, -1)) : name === pattern,
  )
}

/** @param tags those that the lookup requires or excludes */
export function failsOpen(policy: SelectionPolicy | undefined, tags: readonly string[] = []): boolean {
  if (!(policy?.FailOpen || policy?.FailOpenExcept)) return false
  if (tags.length === 0) return true
  const strict = new Set(policy.FailOpenExcept)
  return !tags.some((tag) => isCommonRole(tag) || strict.has(fold(tag)))
}

export function isHealthy(instance: CheckServiceNode, rule: HealthRule): boolean {
  const status = statusOf(instance, rule)
  return status === 'passing' || (status === 'warning' && !rule.onlyPassing)
}

export function healthyInstances(instances: readonly CheckServiceNode[], rule: HealthRule): Slices<CheckServiceNode[]> {
  return filter(instances, (each) => isHealthy(each, rule))
}

/** The worst status among the checks. A custom status counts as a warning. */
function statusOf({ Checks }: CheckServiceNode, { ignoredChecks }: HealthRule): 'passing' | 'warning' | 'critical' {
  let status: 'passing' | 'warning' = 'passing'
  for (const check of Checks ?? []) {
    const { Status } = check
    if (Status === 'passing' || (ignoredChecks?.size && isIgnored(check, ignoredChecks))) continue
    if (Status === 'critical') return Status
    status = 'warning'
  }
  return status
}

/** An unsynced check is ignored along with the checks that it stands for. */
function isIgnored(check: HealthCheck, ignored: ReadonlySet<string>): boolean {
  return ignored.has(check.CheckID) || (causesOf(check)?.every((id) => ignored.has(id)) ?? false)
}

/** The weight in a draw. A critical instance takes part only when failing open, and then as if it were passing. */
export function drawWeight(instance: CheckServiceNode, rule: HealthRule): number {
  const { Weights } = instance.Service
  return (statusOf(instance, rule) === 'warning' ? Weights?.Warning : Weights?.Passing) ?? 1
}

/**
 * The healthy instances of the agent's zone if it has enough, else those of its region if that has enough, else all.
 * With `Weighted`, those of weight 0 count only if there are no others.
 * @param instances healthy or not
 */
export function* preferredInstances(
  instances: readonly CheckServiceNode[],
  selection: InstanceSelection,
  policy: SelectionPolicy,
  rule: HealthRule,
): Slices<CheckServiceNode[]> {
  const { Prefer, MinHealthy = 1, MinHealthyPercent = 0 } = policy
  const healthy = yield* withWeight(yield* healthyInstances(instances, rule), policy, rule)
  for (const isInScope of scopesOf(selection, Prefer)) {
    const near = yield* filter(healthy, isInScope)
    if (near.length < Math.max(1, MinHealthy)) continue
    if (MinHealthyPercent === 0) return near
    if (100 * near.length >= MinHealthyPercent * (yield* filter(instances, isInScope)).length) return near
  }
  return healthy
}

/**
 * What failing open returns if no instance is healthy: those that only `onlyPassing` excluded, or else all. The checks
 * cannot be trusted then, so no locality is preferred. Maintenance mode is deliberate, and still excludes an instance.
 */
export function* fallbackInstances(
  instances: readonly CheckServiceNode[],
  policy: SelectionPolicy,
  rule: HealthRule,
): Slices<CheckServiceNode[]> {
  const inService = yield* filter(instances, (each) => !isInMaintenance(each))
  const warning = yield* filter(inService, (each) => statusOf(each, rule) !== 'critical')
  return yield* withWeight(warning.length > 0 ? warning : inService, policy, rule)
}

function isInMaintenance({ Checks }: CheckServiceNode): boolean {
  return Checks?.some(({ CheckID }) => CheckID === NODE_MAINTENANCE || CheckID.startsWith(SERVICE_MAINTENANCE_PREFIX))
}

type Predicate = (instance: CheckServiceNode) => boolean

/** Narrowest first. Zones of the same name in different regions are different zones. */
function scopesOf({ Region, Zone }: InstanceSelection, prefer: SelectionPolicy['Prefer']): Predicate[] {
  const inRegion: Predicate = (instance) => (localityOf(instance)?.Region ?? '') === Region
  const inZone: Predicate = (instance) => localityOf(instance)?.Zone === Zone && inRegion(instance)
  return [...(prefer === 'zone' && Zone ? [inZone] : []), ...(prefer && Region ? [inRegion] : [])]
}

function localityOf({ Node, Service }: CheckServiceNode): Locality | undefined {
  return Service.Locality?.Region || Service.Locality?.Zone ? Service.Locality : Node.Locality
}

function* withWeight(
  instances: CheckServiceNode[],
  { Weighted }: SelectionPolicy,
  rule: HealthRule,
): Slices<CheckServiceNode[]> {
  if (!Weighted) return instances
  const weighted = yield* filter(instances, (each) => drawWeight(each, rule) > 0)
  return weighted.length > 0 ? weighted : instances
}

function* filter(instances: readonly CheckServiceNode[], predicate: Predicate): Slices<CheckServiceNode[]> {
  const slice = new SliceCounter()
  const found: CheckServiceNode[] = []
  for (const instance of instances) {
    if (predicate(instance)) found.push(instance)
    if (slice.full(0.25)) yield
  }
  return found
}
