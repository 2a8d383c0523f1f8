/**
 * The planner: compares the engine's containers with the agent's services, and returns the requests that make them
 * equal. It is pure, and depends on no earlier plan, so nothing that was missed matters.
 */
import type { WallMs } from '../../../base/text/units.ts'
import type { Container } from './container.ts'
import { type Instance, type Naming, reasonToSkip, wantedFor } from './instances.ts'
import { probeCheckId, stateCheckId } from './marks.ts'
import { joinedNetworks, networkOf } from './networks.ts'
import type { Registered, Registration } from './registered.ts'
import { type Step, stepsForEnded, stepsForRunning } from './steps.ts'
import { DISABLED_TAG, UNROUTED_TAG } from './traefik.ts'
import { isForTraefik } from './traefik-labels.ts'

export interface Settings extends Naming {
  /** Marks the instances of this sync, so that several can share an agent. */
  owner: string
  /** "" if the system has none. */
  bootId: string
  /** The address of the agent's node; "" if it is unknown. */
  nodeAddress: string
  /** Whether to take over an instance that has the ID and the name that a container would get. */
  adopts: boolean
}

export interface Observed {
  containers: readonly Container[]
  /** The IDs of containers that exist but could not be inspected. Their instances stay as they are. */
  unknown: ReadonlySet<string>
  registered: Registered
  now: WallMs
}

/** The steps run in order, and a failure ends them. Different changes are independent. */
export interface Change {
  /** The container's name; its ID if it is gone. */
  container: string
  serviceId: string
  serviceName: string
  /** Whether the agent has no instance of this container's port yet. */
  isMissing: boolean
  steps: Step[]
}

export interface Plan {
  changes: Change[]
  /** By container ID: why it is left out, in whole or in part. Skipped and stopped containers have no entry. */
  notes: Map<string, string[]>
  /** When the plan changes although nothing else does. */
  reviewAt: WallMs | undefined
}

/** For how long after its start a container counts as new. */
export const NEW_CONTAINER_MS = 60_000

interface Claim {
  container: Container
  instance: Instance
}

export function planSync({ containers, unknown, registered, now }: Observed, settings: Settings): Plan {
  const plan: Plan = { changes: [], notes: new Map(), reviewAt: undefined }
  const owned = [...registered.byId.values()].filter(({ marks }) => marks.owner === settings.owner)
  const byPort = Map.groupBy(owned, ({ marks }) => `${marks.id} ${marks.port}`)
  const claims = sparingReplicas(claimsOf(containers, settings, plan))
  const granted = grantIds(claims, { unknown, registered }, settings, plan)
  const isGranted = ({ service }: Registration) => granted.has(service.ID.toLowerCase())
  const handled = new Set(owned.filter(isGranted))

  for (const [key, { container, instance }] of granted) {
    const { containerPort, protocol } = instance.endpoint
    const former = byPort.get(`${container.id} ${containerPort}/${protocol}`)?.find((each) => !isGranted(each))
    if (former !== undefined) handled.add(former)
    // Under a new ID, an instance would escape its maintenance.
    const keepsId = former?.otherChecks.some(({ Status }) => Status !== 'passing') ?? false
    const id = keepsId ? former!.service.ID : instance.id
    const known = keepsId ? { current: former, former: undefined } : { current: registered.byId.get(key), former }
    const newUntil = Date.parse(container.startedAt) + NEW_CONTAINER_MS
    const isNew = now < newUntil
    if (isNew) plan.reviewAt = Math.min(plan.reviewAt ?? newUntil, newUntil)
    const { stoppingUntil = 0 } = container
    const isStopping = now < stoppingUntil
    if (isStopping) plan.reviewAt = Math.min(plan.reviewAt ?? stoppingUntil, stoppingUntil)
    const steps = stepsForRunning(container, { ...instance, id }, known, { ...settings, isNew, isStopping })
    if (known.former !== undefined) steps.push({ kind: 'deregister', id: known.former.service.ID })
    const isMissing = former === undefined && known.current?.marks.id !== container.id
    const subject = { container: container.name, serviceId: id, serviceName: instance.name }
    if (steps.length > 0) plan.changes.push({ ...subject, isMissing, steps })
  }

  const byId = new Map(containers.map((container) => [container.id, container]))
  const removals = owned.flatMap((registration): Change[] => {
    const { service, marks } = registration
    if (handled.has(registration)) return []
    if (unknown.has(marks.id)) return changeAfterBoot(registration, settings.bootId)
    const container = byId.get(marks.id)
    if (container?.state !== 'crashed')
      return changeOf(registration, [{ kind: 'deregister', id: service.ID }], container)
    return changeOf(registration, stepsForEnded(registration, `The container ${container.exit}.`), container)
  })
  // What is gone matters more than what is new.
  plan.changes = [...removals, ...plan.changes]
  return plan
}

/** The plan while the engine cannot be listed. @param owners those that this sync may turn out to be */
export function planWithoutEngine({ byId }: Registered, owners: readonly string[], bootId: string): Plan {
  const owned = [...byId.values()].filter(({ marks }) => owners.includes(marks.owner))
  return { changes: owned.flatMap((each) => changeAfterBoot(each, bootId)), notes: new Map(), reviewAt: undefined }
}

/**
 * No container outlasts a boot. The engine deals its ports anew before it can be listed, so the agent's probe of an old
 * instance can pass at another service's container.
 */
function changeAfterBoot(registration: Registration, bootId: string): Change[] {
  const { boot } = registration.marks
  if (boot === '' || bootId === '' || boot === bootId) return []
  return changeOf(registration, stepsForEnded(registration, 'The container ran before the last boot.'))
}

function changeOf({ service, marks }: Registration, steps: Step[], container?: Container): Change[] {
  const subject = { container: container?.name ?? marks.id, serviceId: service.ID, serviceName: service.Service }
  return steps.length > 0 ? [{ ...subject, isMissing: false, steps }] : []
}

/** The instances that the running and paused containers ask for, oldest container first. */
function claimsOf(containers: readonly Container[], settings: Settings, { notes }: Plan): Claim[] {
  const joined = joinedNetworks(containers, settings.readsEnvironment)
  return containers
    .filter(({ state }) => state === 'running' || state === 'paused')
    .filter((container) => reasonToSkip(container, settings.readsEnvironment) === undefined)
    .sort((a, b) => Date.parse(a.startedAt) - Date.parse(b.startedAt) || (a.id < b.id ? -1 : 1))
    .flatMap((container) => {
      const wanted = wantedFor(container, joined.get(container) ?? networkOf(container), settings)
      if (wanted.notes.length > 0) notes.set(container.id, wanted.notes)
      return wanted.instances.map((instance) => ({ container, instance }))
    })
}

/** A container that opts out of Traefik must not take the other instances of its service with it. */
function sparingReplicas(claims: readonly Claim[]): Claim[] {
  const optsOut = ({ instance }: Claim) => instance.tags.at(-1) === DISABLED_TAG
  const nameOf = ({ instance }: Claim) => instance.name.toLowerCase()
  const routedNames = new Set(claims.filter((claim) => !optsOut(claim)).map(nameOf))
  return claims.map((claim) => {
    if (!optsOut(claim) || !routedNames.has(nameOf(claim))) return claim
    const tags = [...claim.instance.tags.filter((tag) => !isForTraefik(tag)), UNROUTED_TAG]
    return { ...claim, instance: { ...claim.instance, tags } }
  })
}

/** Gives each ID to at most one claim: to the container that has it, or else to the oldest. @returns by lower-case ID */
function grantIds(
  claims: readonly Claim[],
  observed: Pick<Observed, 'unknown' | 'registered'>,
  settings: Settings,
  { notes }: Plan,
): Map<string, Claim> {
  const granted = new Map<string, Claim>()
  for (const [key, rivals] of Map.groupBy(claims, ({ instance }) => instance.id.toLowerCase())) {
    const holder = observed.registered.byId.get(key)?.marks.id
    const winner = rivals.find(({ container }) => container.id === holder) ?? rivals[0]!
    const obstacle = obstacleTo(winner, observed, settings)
    if (obstacle === undefined) granted.set(key, winner)
    for (const claim of rivals) {
      const { container, instance } = claim
      const user = winner.container === container ? 'another of its ports' : `the container ${winner.container.name}`
      const reason = obstacle ?? (claim === winner ? undefined : `is in use by ${user}`)
      if (reason !== undefined)
        notes.set(container.id, [...(notes.get(container.id) ?? []), `the ID ${instance.id} ${reason}`])
    }
  }
  return granted
}

/** @returns why the ID cannot be taken, as the end of a sentence about it */
function obstacleTo(
  { instance: { id, name } }: Claim,
  { unknown, registered }: Pick<Observed, 'unknown' | 'registered'>,
  { owner, adopts }: Settings,
): string | undefined {
  const key = id.toLowerCase()
  // An agent does not list a server's own instance.
  if (key === 'consul') return 'belongs to the servers'
  const taken = [stateCheckId(key), probeCheckId(key)].find(
    (check) => (registered.checkOwners.get(check) ?? key) !== key,
  )
  if (taken !== undefined) return `needs the check ID ${taken}, which is in use`
  const current = registered.byId.get(key)
  if (current === undefined) return undefined
  const { service, marks } = current
  if (marks.owner === owner)
    return unknown.has(marks.id) ? 'is in use by a container that cannot be inspected' : undefined
  if (marks.owner !== '') return `is in use by the sync with -owner=${marks.owner}`
  const isAdoptable = service.ID === id && service.Service === name && !service.Kind
  if (isAdoptable && adopts) return undefined
  return `is in use by the service ${service.Service}${isAdoptable ? ', which -adopt would take over' : ''}`
}
