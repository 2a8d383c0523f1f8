/**
 * Gives a simulated machine a CPU that can run out, and an HTTP listener that reads as the real ones do: connections
 * take turns, in a lane of the scheduler. Work is charged where it passes the host: each request and response, each
 * reading of the clock, and each step of a large request. The machine is tens of times as slow as a real one, so that a
 * flood needs few requests.
 */
import { currentActivity } from '../../../src/base/metrics/activity.ts'
import type { Millis } from '../../../src/base/text/units.ts'
import type { Host, HttpHandler, HttpResponse } from '../../../src/host/host.ts'
import { NODE_LOOP } from '../../../src/host/scheduler.ts'
import type { World } from '../../../src/sim/world.ts'
import type { Machine } from '../agents/machine.ts'

const COST_MS = { clock: 0.03, request: 0.1, rpc: 0.3, response: 0.4, step: 2 } satisfies Record<string, Millis>

export interface Request {
  method: string
  url: string
  token: string
  body?: Uint8Array | string | undefined
  /** The client disconnects this long after the agent has read the request. */
  hangUpMs?: Millis | undefined
}

export interface Response {
  /** 0 if the client has disconnected. */
  status: number
  header(name: string): string | undefined
  text: string
}

export type Connection = (request: Request) => Promise<Response>

export class SlowMachine {
  /** The one whose clock was read last. */
  static #running: SlowMachine | undefined

  /** Call at each change of the activity. That of an RPC starts when it is read, admitted and answered. */
  static onActivity(): void {
    const machine = SlowMachine.#running
    if (machine !== undefined && currentActivity()?.method.startsWith('RPC ')) machine.#charge(COST_MS.rpc)
  }

  /** Multiplies all costs. */
  slowness = 0
  readonly machine: Machine
  readonly #world: World
  #host: Host | undefined
  #handle: HttpHandler | undefined
  #busyUntil = 0
  #isPaused = false
  #ports = 0

  constructor(world: World, machine: Machine) {
    this.machine = machine
    this.#world = world
    machine.onHost = (host) => this.#adapt(host)
  }

  /** Like one of HTTP/2, it carries any number of requests. All come from the same address. */
  connect(): Connection {
    const port = ++this.#ports
    const unread: { since: number; serve(): void }[] = []
    const schedule = () => this.#host!.scheduler.defer('http', read, unread[0]!.since)
    const read = () => {
      const { serve } = unread.shift()!
      if (unread.length > 0) schedule()
      serve()
    }
    return (request) =>
      new Promise((resolve, reject) => {
        const serve = () => void this.#serve(request, port, resolve).catch(reject)
        const arrive = () => unread.push({ since: this.#world.now, serve }) === 1 && schedule()
        this.#world.after(1, () => this.machine.process.run(arrive))
      })
  }

  async #serve({ method, url, token, body = '', hangUpMs }: Request, port: number, respond: (r: Response) => void) {
    this.#charge(COST_MS.request)
    const connection = new AbortController()
    const hangUp = () => {
      connection.abort()
      respond({ status: 0, header: () => undefined, text: '' })
    }
    const cancel = hangUpMs === undefined ? undefined : this.machine.process.timer(this.#world.now + hangUpMs, hangUp)
    const { signal } = connection
    const response = await this.#handle!({
      method,
      url,
      header: (name) => (name === 'x-consul-token' && token !== '' ? token : undefined),
      body: typeof body === 'string' ? Buffer.from(body) : body,
      chunks: undefined,
      tooLarge: false,
      remote: { host: '127.0.0.1', port },
      onAbort: (run) => (signal.aborted ? queueMicrotask(run) : signal.addEventListener('abort', run)),
    })
    this.#charge(COST_MS.response)
    const text = await this.#send(response, signal)
    cancel?.()
    const { status, headers } = response
    const header = (name: string) => headers.find((_, i) => i % 2 === 1 && headers[i - 1]!.toLowerCase() === name)
    respond({ status, header, text })
  }

  async #send({ body = '' }: HttpResponse, signal: AbortSignal): Promise<string> {
    if (typeof body === 'string' || body instanceof Uint8Array) return Buffer.from(body).toString()
    let text = ''
    for await (const chunk of body) {
      if (signal.aborted) break
      text += Buffer.from(chunk).toString()
      await this.#host!.scheduler.turn('requests')
    }
    return text
  }

  #adapt(host: Host): void {
    this.#host = host
    const { now, http, scheduler } = host
    host.now = () => {
      SlowMachine.#running = this
      this.#charge(COST_MS.clock)
      return Math.max(now(), this.#busyUntil)
    }
    host.http = (address, bodyBytesMax, handle, ...more) => {
      this.#handle = handle
      return http(address, bodyBytesMax, handle, ...more)
    }
    // The host is the scheduler's event loop.
    Object.assign(host, { afterJobs: NODE_LOOP.afterJobs })
    const defer = scheduler.defer.bind(scheduler)
    scheduler.defer = (lane, run, since) => {
      const step = () => {
        this.#charge(COST_MS.step)
        run()
      }
      defer(lane, lane === 'requests' ? step : run, since)
    }
  }

  /** The process handles no further event until the world has caught up with its work. */
  #charge(ms: Millis): void {
    if (this.slowness === 0) return
    this.#busyUntil = Math.max(this.#busyUntil, this.#world.now) + ms * this.slowness
    if (this.#isPaused || this.#busyUntil < this.#world.now + 1) return
    this.#isPaused = true
    this.machine.process.pause()
    const resume = () => {
      if (this.#busyUntil >= this.#world.now + 1) return void this.#world.at(Math.floor(this.#busyUntil), resume)
      this.#isPaused = false
      this.machine.process.resume()
    }
    resume()
  }
}
