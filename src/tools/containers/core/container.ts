/**
 * A container as the sync needs it, read from the response to `GET /containers/ID/json`. Docker and Podman differ in
 * small ways, which end here. Source: https://docs.docker.com/reference/api/engine/
 */
import type { Millis, WallMs } from '../../../base/text/units.ts'
import { withoutCredentials } from './credentials.ts'

export type Protocol = 'tcp' | 'udp'

export interface Binding {
  /** The host's address; "", `0.0.0.0` or `::` for all of them. */
  address: string
  port: number
}

export interface ContainerPort {
  port: number
  protocol: Protocol
  /** Empty if the port is only exposed. */
  bindings: Binding[]
}

export interface Container {
  id: string
  name: string
  /** `crashed` includes a container that waits for its restart. */
  state: 'running' | 'paused' | 'crashed' | 'stopped'
  /** How a crashed container ended, as a phrase. */
  exit: string
  /** Changes with each start. RFC 3339. */
  startedAt: string
  health: 'none' | 'starting' | 'healthy' | 'unhealthy'
  /** The output of the latest `HEALTHCHECK`, if it is unhealthy. Credentials are redacted. */
  healthOutput: string
  /** Only those that the sync reads. */
  labels: Record<string, string>
  /** The variables that start with `SERVICE_`. */
  environment: Record<string, string>
  /** `host`, `container:ID`, or the name of a network. */
  networkMode: string
  /** Its address on each network. */
  addresses: Record<string, string>
  /** If it shares another's network, those that it exposes itself, without bindings. */
  ports: ContainerPort[]
  /** Whether it shares a network whose ports the engine reports as its own, as Podman does for a pod. */
  isPodMember: boolean
  /** The number of the signal that asks it to stop, and how long the engine then waits before it kills it. */
  stop: { signal: number; timeoutMs: Millis }
  /** Set once it has got that signal, which Docker's inspection does not show. If it still runs then, it has ignored it. */
  stoppingUntil?: WallMs
}

/** The fields of the engine's response that are read. */
export interface Inspection {
  Id: string
  Name?: string
  /** The image's ID. */
  Image?: string
  State?: {
    Status?: string
    Running?: boolean
    Paused?: boolean
    Restarting?: boolean
    OOMKilled?: boolean
    ExitCode?: number
    StartedAt?: string
    Health?: { Status?: string; Log?: { Output?: string }[] | null } | null
  }
  Config?: {
    Labels?: Record<string, string> | null
    Env?: string[] | null
    ExposedPorts?: Record<string, unknown> | null
    StopSignal?: string | number
    /** In seconds; negative for no limit. */
    StopTimeout?: number | null
  }
  HostConfig?: { NetworkMode?: string; Annotations?: Record<string, string> | null }
  NetworkSettings?: {
    Ports?: Record<string, { HostIp?: string; HostPort?: string }[] | null> | null
    Networks?: Record<string, { IPAddress?: string; GlobalIPv6Address?: string }> | null
  }
}

export const NOMAD_LABEL = 'com.hashicorp.nomad.alloc_id'
export const ONE_OFF_LABEL = 'com.docker.compose.oneoff'
export const SWARM_LABEL = 'com.docker.swarm.task.id'
const MARKER_LABELS = [NOMAD_LABEL, ONE_OFF_LABEL, SWARM_LABEL]

/** Success, and the ends by SIGINT, SIGKILL and SIGTERM. An engine stops a container with one of those signals. */
const STOP_CODES = [0, 130, 137, 143]
/** Linux's numbers of the signals that images name as their `STOPSIGNAL`. */
const SIGNALS: Record<string, number> = {
  HUP: 1,
  INT: 2,
  QUIT: 3,
  KILL: 9,
  USR1: 10,
  USR2: 12,
  TERM: 15,
  WINCH: 28,
  'RTMIN+3': 37,
}
const STOP_TIMEOUT_DEFAULT_S = 10
const OUTPUT_CHARS_MAX = 1_000
/** Docker keeps 4,096 bytes of it, but Podman can be told to keep all. */
const OUTPUT_READ_CHARS_MAX = 8_192

/**
 * @param wasStopped the engine has reported that someone stopped it, so any exit code is its answer to the signal
 * @param imagePorts those that its image exposes, such as `80/tcp`; needed only if it `hidesOwnPorts`
 */
export function containerOf(inspection: Inspection, wasStopped = false, imagePorts: readonly string[] = []): Container {
  const { Id, Name = '', State = {}, Config, HostConfig, NetworkSettings } = inspection
  const { Status: health, Log: log } = State.Health ?? {}
  const isRead = (key: string) => /^(SERVICE_|traefik\.)/i.test(key) || MARKER_LABELS.includes(key)
  const variables = (Config?.Env ?? []).flatMap((line) => {
    const [, name, value] = /^(SERVICE_\w+)=(.*)$/s.exec(line) ?? []
    return name === undefined ? [] : [[name, value]]
  })
  const addresses = Object.entries(NetworkSettings?.Networks ?? {})
    .map(([network, { IPAddress, GlobalIPv6Address }]) => [network, IPAddress || GlobalIPv6Address])
    .filter(([, address]) => address)
  const output = health === 'unhealthy' ? (log?.at(-1)?.Output ?? '').trim().slice(0, OUTPUT_READ_CHARS_MAX) : ''
  return {
    id: Id,
    name: Name.replace(/^\//, ''),
    state: stateOf(State, wasStopped),
    exit: State.OOMKilled ? 'ran out of memory' : `exited with code ${State.ExitCode ?? 0}`,
    startedAt: State.StartedAt ?? '',
    health: health === 'starting' || health === 'healthy' || health === 'unhealthy' ? health : 'none',
    healthOutput: output && withoutCredentials(output, Config?.Env ?? []).slice(0, OUTPUT_CHARS_MAX),
    labels: Object.fromEntries(Object.entries(Config?.Labels ?? {}).filter(([key]) => isRead(key))),
    environment: Object.fromEntries(variables),
    networkMode: HostConfig?.NetworkMode ?? '',
    addresses: Object.fromEntries(addresses),
    ports: portsOf(inspection, imagePorts),
    isPodMember: podPortsOf(inspection).length > 0,
    stop: stopOf(inspection),
  }
}

function stopOf({ Config }: Inspection): Container['stop'] {
  const name = String(Config?.StopSignal || 'TERM')
    .toUpperCase()
    .replace(/^SIG/, '')
  const timeoutMs = 1_000 * Math.max(Config?.StopTimeout ?? 0, STOP_TIMEOUT_DEFAULT_S)
  return { signal: SIGNALS[name] ?? (Number(name) || 0), timeoutMs }
}

function stateOf(state: NonNullable<Inspection['State']>, wasStopped: boolean): Container['state'] {
  const { Status, Running, Paused, Restarting, OOMKilled, ExitCode = 0 } = state
  if (Restarting) return 'crashed'
  if (Paused || Status === 'paused') return 'paused'
  // Podman's container is `stopping` from the signal to its exit.
  if (Running) return Status === 'stopping' ? 'stopped' : 'running'
  // Podman's is `stopped` from its exit until it has been cleaned up.
  const hasExited = Status === 'exited' || Status === 'stopped'
  const hasFailed = OOMKilled || !STOP_CODES.includes(ExitCode)
  return hasExited && hasFailed && !wasStopped ? 'crashed' : 'stopped'
}

/** Docker reports no ports for a container that shares a network. */
function podPortsOf({ HostConfig, NetworkSettings }: Inspection): string[] {
  return HostConfig?.NetworkMode?.startsWith('container:') ? Object.keys(NetworkSettings?.Ports ?? {}) : []
}

/**
 * Whether only its image tells which ports it exposes. For a member of a pod, Podman 4.3 reports none as exposed, and
 * versions up to 5.2 those of the whole pod. Source: Podman's pkg/api/handlers/compat/containers.go.
 */
export function hidesOwnPorts(inspection: Inspection): boolean {
  const [podPorts, exposed] = [podPortsOf(inspection), inspection.Config?.ExposedPorts ?? {}]
  const count = Object.keys(exposed).length
  const repeatsPod = count === podPorts.length && podPorts.every((name) => Object.hasOwn(exposed, name))
  return podPorts.length > 0 && (count === 0 || repeatsPod)
}

function portsOf(inspection: Inspection, imagePorts: readonly string[]): ContainerPort[] {
  const published = podPortsOf(inspection).length > 0 ? {} : (inspection.NetworkSettings?.Ports ?? {})
  const exposed = hidesOwnPorts(inspection) ? imagePorts : Object.keys(inspection.Config?.ExposedPorts ?? {})
  const names = new Set([...exposed, ...Object.keys(published)])
  // For a port on all addresses, Podman 5 reports only `0.0.0.0`, where Docker adds `::`.
  const isPodman = inspection.HostConfig?.Annotations?.['io.container.manager'] === 'libpod'
  const addressOf = (HostIp: string) => (isPodman && HostIp === '0.0.0.0' ? '' : HostIp)
  return [...names].flatMap((name) => {
    const [, port, protocol] = /^(\d+)\/(tcp|udp)$/.exec(name) ?? []
    const bindings = (published[name] ?? [])
      .map(({ HostIp = '', HostPort }) => ({ address: addressOf(HostIp), port: Number(HostPort) }))
      .filter((binding) => binding.port > 0)
    return port === undefined ? [] : { port: Number(port), protocol: protocol as Protocol, bindings }
  })
}

/** The ID or name of the container whose network this one shares, if any. */
export function networkOwner({ networkMode }: Container): string | undefined {
  return /^container:(.+)$/.exec(networkMode)?.[1]
}
