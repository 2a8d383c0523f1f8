/** The requests that bring one instance up to date. None of them makes an unhealthy container appear healthy. */
import type { CheckDefinition, ServiceDefinition } from '../../../api/endpoints/agent.ts'
import type { NodeService } from '../../../api/index.ts'
import { deepEqual } from '../../../base/data/deep-equal.ts'
import type { CheckStatus } from '../../../model/catalog/health.ts'
import type { Container } from './container.ts'
import { withoutCredentials } from './credentials.ts'
import type { Endpoint } from './endpoints.ts'
import type { Instance } from './instances.ts'
import { KEPT_PROBE, metaOfMarks, probeCheckId, stateCheckId } from './marks.ts'
import type { Registration } from './registered.ts'

export type Step =
  | { kind: 'register'; service: ServiceDefinition }
  | { kind: 'deregister'; id: string }
  | { kind: 'update-check'; id: string; status: CheckStatus; output: string }
  | { kind: 'remove-check'; id: string }

export interface StepContext {
  owner: string
  bootId: string
  /** The address of the agent's node, which an instance then need not repeat; "" if it is unknown. */
  nodeAddress: string
  /** Whether the container has only just started. */
  isNew: boolean
  /** Whether it has just got its stop signal. */
  isStopping: boolean
}

/** The state check must keep its status while the sync is away, so its TTL never expires in practice. */
const STATE_TTL = '87600h'
/** One failure is not enough, since Docker closes all published ports for about a second when it restarts. */
const PACE = { interval: '5s', failuresMax: 2 }
/** A new container is probed at the agent's shortest interval, so that it is found soon after it listens. */
const NEW_PACE = { interval: '1s', failuresMax: 5 }
const TOLERATED = 'This does not count yet, since the instance was passing when it was adopted.'

interface State {
  status: CheckStatus
  reason: string
}

const STOPPING: State = { status: 'critical', reason: 'The container is stopping.' }

/**
 * @param current what the agent has under the instance's ID
 * @param former what it has for the same port of the same container under another ID, as after a rename
 */
export function stepsForRunning(
  container: Container,
  instance: Instance,
  { current, former }: { current: Registration | undefined; former: Registration | undefined },
  { owner, bootId, nodeAddress, isNew, isStopping }: StepContext,
): Step[] {
  const known = former ?? current
  const isAdopted = known !== undefined && (known.marks.owner === '' || known.marks.adopted !== '')
  const isSameRun = known?.marks.id === container.id && known.marks.started === container.startedAt
  const { id, endpoint } = instance
  const adoptsPassing = known?.marks.owner === '' && !isCritical(known)
  const hasPassed = isSameRun && known.stateCheck?.Status === 'passing' && known.marks.tolerated !== 'health'
  const actual = stateOf(container, hasPassed)
  // An image's HEALTHCHECK can fail for years while its program works, and registrator never looked at it.
  const cause = container.state === 'paused' ? 'paused' : 'health'
  const isTolerated = actual.status === 'critical' && (adoptsPassing || (isSameRun && known.marks.tolerated === cause))
  const running: State = isTolerated ? { ...actual, status: 'passing' } : actual
  const state = isStopping ? STOPPING : running
  // The other program's check may follow redirects or run a script, so the labels' might fail in its place.
  const mayKeepProbe = adoptsPassing || (isSameRun && known.marks.probe === KEPT_PROBE)
  const keepsProbe = mayKeepProbe && former === undefined && hasTarget(known.service, endpoint)
  const probe = keepsProbe ? undefined : instance.probe({ ...(isNew ? NEW_PACE : PACE), checksTcp: !isAdopted })
  const checks: CheckDefinition[] = [
    { CheckID: stateCheckId(id), Name: 'Container', TTL: STATE_TTL, Status: state.status },
  ]
  if (probe !== undefined) {
    const earlier = isSameRun ? (known.probe?.Status as CheckStatus | undefined) : undefined
    const Status = adoptsPassing ? 'passing' : (earlier ?? probe.Status)
    checks.push({ ...probe, CheckID: probeCheckId(id), Status })
  }
  const marks = {
    owner,
    id: container.id,
    port: `${endpoint.containerPort}/${endpoint.protocol}`,
    started: container.startedAt,
    boot: bootId,
    probe: keepsProbe ? KEPT_PROBE : probe === undefined ? '' : digest(JSON.stringify(probe)),
    adopted: isAdopted ? 'true' : '',
    tolerated: isTolerated ? cause : '',
    forwarded: probe?.TCP === undefined ? '' : instance.forwarded,
  }
  const service: ServiceDefinition = {
    ID: id,
    Name: instance.name,
    Address: endpoint.host === nodeAddress ? '' : endpoint.host,
    Port: endpoint.port,
    Tags: instance.tags,
    Meta: { ...instance.meta, ...metaOfMarks(marks) },
    Checks: checks,
  }
  const update = stateUpdate(id, state, isTolerated && !isStopping ? TOLERATED : container.healthOutput)
  const hasRightProbe = keepsProbe || (probe === undefined) === (current?.probe === undefined)
  const hasChecks = current?.stateCheck !== undefined && hasRightProbe
  if (hasChecks && matches(current.service, service)) return shows(current, state) ? [] : [update]

  // An ID that differs only in case is another one to Consul's agent, but the same one in the catalog.
  if (current !== undefined && current.service.ID !== id)
    return [{ kind: 'deregister', id: current.service.ID }, { kind: 'register', service }, update]
  const steps: Step[] = []
  if (current?.stateCheck !== undefined && state.status === 'critical' && !shows(current, state)) steps.push(update)
  // An agent keeps the status of a check that is registered again, but an earlier run says nothing about a new one.
  const isProbeOutdated =
    isNew && current?.marks.owner === owner && !isSameRun && current.stateCheck?.Status !== 'passing'
  if (current?.probe !== undefined && probe !== undefined && isProbeOutdated)
    steps.push({ kind: 'remove-check', id: current.probe.CheckID })
  // The agent stores the status of a TTL check only when it is updated.
  steps.push({ kind: 'register', service }, update)
  if (current?.probe !== undefined && !hasRightProbe) steps.push({ kind: 'remove-check', id: current.probe.CheckID })
  return steps
}

const isCritical = ({ probe, otherChecks }: Registration) =>
  [probe, ...otherChecks].some((check) => check?.Status === 'critical')

/** Whether a check of the service still reaches the container. The host has several addresses, which all do. */
const hasTarget = ({ Address, Port }: NodeService, { kind, host, port }: Endpoint) =>
  Port === port && (kind !== 'own' || Address === host)

/** The instance stays, as critical. Its probe goes, since another container may get the address or port. */
export function stepsForEnded(current: Registration, reason: string): Step[] {
  const { ID } = current.service
  // Nothing else would keep it out of DNS.
  if (current.stateCheck === undefined) return [{ kind: 'deregister', id: ID }]
  const state: State = { status: 'critical', reason }
  const steps: Step[] = shows(current, state) ? [] : [stateUpdate(ID, state, '')]
  if (current.probe !== undefined) steps.push({ kind: 'remove-check', id: current.probe.CheckID })
  return steps
}

/** @param hasPassed in this run: an engine that restarts with `live-restore` sets the health to `starting` again */
function stateOf({ state, health }: Container, hasPassed: boolean): State {
  if (state === 'paused') return { status: 'critical', reason: 'The container is paused.' }
  if (health === 'unhealthy') return { status: 'critical', reason: 'Its HEALTHCHECK fails.' }
  if (health === 'starting' && !hasPassed) return { status: 'critical', reason: 'Its HEALTHCHECK has not passed yet.' }
  return { status: 'passing', reason: health === 'none' ? 'The container is running.' : 'Its HEALTHCHECK passes.' }
}

function stateUpdate(serviceId: string, { status, reason }: State, detail: string): Step {
  return { kind: 'update-check', id: stateCheckId(serviceId), status, output: `${reason} ${detail}`.trim() }
}

/** An agent can discard outputs or cut them, so only a complete reason is compared. */
function shows({ stateCheck }: Registration, { status, reason }: State): boolean {
  if (stateCheck?.Status !== status) return false
  // Release 0.6.0 did not redact it. It may have been cut within a replacement.
  if (!withoutCredentials(stateCheck.Output).startsWith(stateCheck.Output)) return false
  return (
    !/^(The container|Its HEALTHCHECK) [\w ]+\.( |$)/.test(stateCheck.Output) || stateCheck.Output.startsWith(reason)
  )
}

function matches({ ID, Service, Address, Port, Tags, Meta }: NodeService, wanted: ServiceDefinition): boolean {
  return deepEqual(
    [ID, Service, Address, Port, Tags ?? [], Meta],
    [wanted.ID, wanted.Name, wanted.Address, wanted.Port, wanted.Tags, wanted.Meta],
  )
}

/** FNV-1a. */
function digest(text: string): string {
  let hash = 0x811c9dc5
  for (let at = 0; at < text.length; at++) hash = Math.imul(hash ^ text.charCodeAt(at), 0x01000193)
  return (hash >>> 0).toString(16)
}
