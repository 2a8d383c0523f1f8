/**
 * The part of Docker's API that the sync and Traefik read, on a Unix socket, for what a real engine cannot do on demand: a
 * thousand containers, lost events, and requests that fail or hang. test/system/containers uses real engines.
 */
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer, type ServerResponse } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Inspection } from '../../src/tools/containers/core/container.ts'

export interface SimulatedContainer {
  labels: Record<string, string>
  /** Where its port 80 is published. */
  port: number
  /** Absent while it runs. */
  exitCode?: number
  health?: string
  startedAt?: string
  /** Its inspection gets no response. */
  hangs?: boolean
  /** Replaces these fields of its inspection. */
  reply?: Partial<Inspection>
}

/** That of Docker 29. */
const API_VERSION = '1.52'

export class SimulatedEngine {
  readonly containers = new Map<string, SimulatedContainer>()
  /** The ports that each image exposes. Requests for others are refused, as by a filtering proxy. */
  readonly images = new Map<string, string[]>()
  /** Each request so far, as its method and path. */
  readonly requests: string[] = []
  /** While it is set, all responses have this status. */
  failsWith: number | undefined
  readonly #folder = mkdtempSync(join(tmpdir(), 'proconsul-engine-'))
  readonly #streams = new Set<ServerResponse>()
  readonly #server = createServer((request, response) => {
    const path = request.url!.split('?')[0]!.replace(/^\/v[\d.]+/, '')
    this.requests.push(`${request.method} ${path}`)
    this.#respond(path, response)
  })
  readonly address = `unix://${this.#folder}/socket`

  async start(): Promise<void> {
    await once(this.#server.listen(join(this.#folder, 'socket')), 'listening')
  }

  /** Changes a container, or removes it, and sends an event. */
  set(name: string, container: SimulatedContainer | undefined, Action = 'start', Attributes = {}): void {
    if (container === undefined) this.containers.delete(name)
    else this.containers.set(name, container)
    for (const stream of this.#streams)
      stream.write(`${JSON.stringify({ Type: 'container', Action, Actor: { ID: name, Attributes } })}\n`)
  }

  dropConnections(): void {
    this.#server.closeAllConnections()
  }

  stop(): void {
    this.#server.close().closeAllConnections()
    rmSync(this.#folder, { recursive: true, force: true })
  }

  #respond(path: string, response: ServerResponse): void {
    const send = (status: number, body: unknown) =>
      void response
        .writeHead(status, { 'Content-Type': 'application/json', 'Api-Version': API_VERSION })
        .end(JSON.stringify(body))
    const id = /^\/containers\/(.+)\/json$/.exec(path)?.[1] ?? ''
    const container = this.containers.get(id)
    if (this.failsWith !== undefined) send(this.failsWith, { message: 'out of order' })
    else if (path === '/info') send(200, { Name: 'box' })
    else if (path === '/_ping' || path === '/version') send(200, { ApiVersion: API_VERSION })
    else if (path.startsWith('/images/')) {
      const ports = this.images.get(decodeURIComponent(path.split('/')[2]!))
      if (ports === undefined) send(403, { message: 'Forbidden' })
      else send(200, { Config: { ExposedPorts: Object.fromEntries(ports.map((port) => [port, {}])) } })
    } else if (path === '/containers/json')
      send(
        200,
        Array.from(this.containers, ([name, each]) => summary(name, each)),
      )
    else if (path === '/events') {
      response.flushHeaders()
      this.#streams.add(response.on('close', () => this.#streams.delete(response)))
    } else if (container === undefined) send(404, { message: 'No such container' })
    else if (!container.hangs) send(200, { ...inspection(id, container), ...container.reply })
  }
}

/** Compose adds about this much to each container's labels. */
const FILLER = { 'com.docker.compose.config-hash': 'f'.repeat(800) }

function summary(name: string, { exitCode, labels }: SimulatedContainer) {
  return {
    Id: name,
    Names: [`/${name}`],
    State: exitCode === undefined ? 'running' : 'exited',
    Labels: { ...labels, ...FILLER },
  }
}

function inspection(name: string, { labels, port, exitCode, health, startedAt }: SimulatedContainer) {
  const Running = exitCode === undefined
  const StartedAt = startedAt ?? '2020-01-01T00:00:00.123456789Z'
  return {
    Id: name,
    Name: `/${name}`,
    State: {
      Status: Running ? 'running' : 'exited',
      Running,
      ExitCode: exitCode,
      StartedAt,
      Health: { Status: health },
    },
    Config: { Labels: { ...labels, ...FILLER } },
    NetworkSettings: { Ports: Running ? { '80/tcp': [{ HostIp: '0.0.0.0', HostPort: `${port}` }] } : {} },
  }
}
