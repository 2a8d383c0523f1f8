/**
 * A client of the API that Docker and Podman share. It sends only GET requests, so that it works through a filtering
 * proxy, and names no API version, since Docker 29 refuses old ones. Source: https://docs.docker.com/reference/api/engine/
 */
import { hostname } from 'node:os'
import { messageOf } from '../../base/message-of.ts'
import { clearTimeout, setTimeout } from '../../base/time/timers.ts'
import { engineAt } from '../../host/http-client/engine-address.ts'
import { makePool, type NodeResponse, openRequest, readBody, send } from '../../host/http-client/node-http.ts'
import type { Inspection } from './core/container.ts'
import { SOCKET_PROBLEMS, type SocketProblem, socketProblem } from './socket-problem.ts'

const REQUEST_MS = 15_000
/** The list of 10,000 containers has about 20 MiB. */
const RESPONSE_BYTES_MAX = 128 << 20
/** An event carries its container's labels. */
const EVENT_CHARS_MAX = 8 << 20
/** Docker's names and Podman's. Without a filter, each run of a `HEALTHCHECK` would send three more. */
const ACTIONS = [
  ...['start', 'restart', 'die', 'died', 'oom', 'kill', 'stop', 'pause', 'unpause', 'rename', 'destroy', 'remove'],
  ...['health_status', 'connect', 'disconnect'],
]
const EVENTS_PATH = `/events?filters=${encodeURIComponent(JSON.stringify({ event: ACTIONS }))}`

export interface Listed {
  Id: string
  Names?: string[] | null
  State?: string
  /** Such as `Up 2 hours (healthy)`. */
  Status?: string
}

interface Info {
  Name?: string
  SecurityOptions?: string[] | null
  OperatingSystem?: string
}

export interface EngineEvent {
  containerId: string
  action: string
  /** Podman announces each run of a `HEALTHCHECK` before it stores the result. Docker's action has the new status. */
  isEarly: boolean
  /** Of Docker's `kill`: the signal's number. */
  signal?: number
}

export interface Engine {
  /**
   * `hostname` is that of the engine's machine, also if this process runs in a container. With `forwardsPorts`, a program
   * accepts the connections to all published ports, instead of the kernel passing them on.
   */
  identify(): Promise<{ product: 'docker' | 'podman'; hostname: string; forwardsPorts?: true }>
  /** All containers, also stopped ones. */
  list(): Promise<Listed[]>
  /** @returns undefined if there is no such container */
  inspect(id: string): Promise<Inspection | undefined>
  /** The ports that an image exposes, such as `80/tcp`. None if it is gone, or a filtering proxy refuses the request. */
  imagePorts(id: string): Promise<string[]>
  /** Resolves once the engine has accepted the request. The stream ends when its connection does. */
  events(): Promise<AsyncIterable<EngineEvent>>
}

/** The image of Podman's containers with `--rootfs`. It fails a request for that one with the status 500. */
const NO_IMAGE = 'sha256:'

export class EngineError extends Error {
  /** Absent unless the connection has failed. */
  readonly problem: SocketProblem | undefined

  constructor(address: string, cause: unknown, problem: SocketProblem | undefined) {
    super(`${address}: ${problem === undefined ? messageOf(cause) : SOCKET_PROBLEMS[problem]}`, { cause })
    this.problem = problem
  }
}

/** @param signal ends all requests @throws Error if the address is invalid */
export function openEngine(address: string, signal: AbortSignal): Engine {
  const { at, base } = engineAt(address)
  const pool = makePool()
  const socketPath = 'socketPath' in at ? at.socketPath : undefined
  const failure = (error: unknown) => new EngineError(address, error, socketProblem(error, socketPath))

  /** The deadline ends with `read`. */
  async function request<T>(path: string, read: (response: NodeResponse) => Promise<T>): Promise<T> {
    const sent = openRequest({ ...at, pool, signal, path: base + path, headers: { Host: 'docker' } })
    let isLate = false
    const timer = setTimeout(() => {
      isLate = true
      sent.destroy()
    }, REQUEST_MS)
    try {
      return await read(await send(sent))
    } catch (error) {
      sent.destroy()
      throw failure(isLate ? `no response within ${REQUEST_MS / 1000} s` : error)
    } finally {
      clearTimeout(timer)
    }
  }

  return {
    identify: () =>
      request('/info', async (response) => {
        const product = response.headers['libpod-api-version'] === undefined ? 'docker' : 'podman'
        const isFiltered = response.statusCode === 403 || response.statusCode === 405
        if (isFiltered) response.resume()
        const { Name, SecurityOptions, OperatingSystem } = isFiltered ? {} : await jsonOf<Info>(response)
        const forwardsPorts = SecurityOptions?.includes('name=rootless') || OperatingSystem === 'Docker Desktop'
        return { product, hostname: Name || hostname(), ...(forwardsPorts && { forwardsPorts }) }
      }),
    list: () =>
      request('/containers/json?all=1', async (response) => {
        const list = await jsonOf<Listed[]>(response)
        if (!Array.isArray(list)) throw new Error('the response is not a list of containers')
        return list
      }),
    inspect: (id) =>
      request(`/containers/${encodeURIComponent(id)}/json`, async (response) => {
        // The engine's own 404 is JSON, unlike that of a proxy which has lost its route.
        if (response.statusCode !== 404 || !response.headers['content-type']?.includes('json'))
          return jsonOf<Inspection>(response)
        response.resume()
        return undefined
      }),
    imagePorts: (id) =>
      request(`/images/${encodeURIComponent(id)}/json`, async (response) => {
        const isRefused = id === NO_IMAGE || (response.statusCode! >= 400 && response.statusCode! < 500)
        if (isRefused) response.resume()
        const image = isRefused ? undefined : await jsonOf<Pick<Inspection, 'Config'>>(response)
        return Object.keys(image?.Config?.ExposedPorts ?? {})
      }),
    events: () =>
      request(EVENTS_PATH, async (response) => {
        if (response.statusCode !== 200) await jsonOf(response)
        return eventsOf(response)
      }),
  }
}

async function jsonOf<T>(response: NodeResponse): Promise<T> {
  const text = String(await readBody(response, RESPONSE_BYTES_MAX))
  if (response.statusCode !== 200) throw new Error(`status ${response.statusCode}: ${text.trim().slice(0, 200)}`)
  return JSON.parse(text) as T
}

/** Docker 29 no longer sends the older fields `status`, `id` and `from`. */
interface RawEvent {
  Type?: string
  Action?: string
  Actor?: { ID?: string; Attributes?: { container?: string; signal?: string } | null }
}

function containerIdOf({ Type, Action, Actor }: RawEvent): string | undefined {
  if (Type === 'container') return Actor?.ID
  const isAttachment = Type === 'network' && (Action === 'connect' || Action === 'disconnect')
  // Docker's actor is the network, and Podman's the container.
  return isAttachment ? (Actor?.Attributes?.container ?? Actor?.ID) : undefined
}

async function* eventsOf(response: NodeResponse): AsyncGenerator<EngineEvent> {
  let rest = ''
  for await (const text of response.setEncoding('utf8') as AsyncIterable<string>) {
    const lines = text.split('\n')
    lines[0] = rest + lines[0]
    rest = lines.pop()!
    if (rest.length > EVENT_CHARS_MAX) throw new Error('an event is too large')
    for (const line of lines.filter((each) => each.trim() !== '')) {
      const event = JSON.parse(line) as RawEvent
      const { Action: action = '' } = event
      const containerId = containerIdOf(event)
      const signal = action === 'kill' && { signal: Number(event.Actor?.Attributes?.signal) }
      if (containerId) yield { containerId, action, isEarly: action === 'health_status', ...signal }
    }
  }
}
