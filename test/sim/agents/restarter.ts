/** The process's side of `consul restart`: ports that stay open, and keep their input for the next program. */
import { deserialize } from 'node:v8'
import type { Restarter } from '../../../src/agent/operations/restart/restarts.ts'
import type { CarriedState } from '../../../src/base/carry-over.ts'
import type { Conn, Host, HttpRequest, HttpResponse, Listener } from '../../../src/host/host.ts'
import { isBlockingQuery, repeatWithoutWait } from '../../../src/host/http-server/blocking.ts'
import { encodeHandover } from '../../../src/host/process/handover-encoding.ts'
import { settledWithin, sleep } from '../../../src/host/sleep.ts'

/** About what a real agent takes to check its configuration, and to start. */
export const START_MS = 600

class Port<Receiver> {
  receiver!: Receiver
  listener!: Listener
  #queue: (() => void)[] | undefined

  deliver(input: () => void): void {
    if (this.#queue === undefined) input()
    else this.#queue.push(input)
  }

  readonly pause = () => {
    this.#queue ??= []
  }

  readonly resume = () => {
    const queue = this.#queue ?? []
    this.#queue = undefined
    for (const input of queue) input()
  }
}

export class SimRestarter implements Restarter {
  readonly host: Host
  readonly #ports = new Map<string, Port<unknown>>()
  readonly #conns: Conn[] = []
  #state: CarriedState | undefined

  constructor(host: Host) {
    this.host = {
      ...host,
      udp: (address, receive) =>
        this.#open(`udp ${address.port}`, receive, (port) =>
          host.udp(address, (...packet) => port.deliver(() => port.receiver(...packet))),
        ),
      listen: (address, accept) =>
        this.#open(`tcp ${address.port}`, accept, (port) =>
          host.listen(address, (conn) => port.deliver(() => port.receiver(this.#own(conn)))),
        ),
      dial: (...args) => host.dial(...args).then((conn) => this.#own(conn)),
      http: (address, limit, handle) =>
        this.#open('http', handle, (port) => serveHttp(host, port, (own) => host.http(address, limit, own))),
    }
  }

  check(): Promise<void> {
    return sleep(this.host, START_MS)
  }

  commit(state: CarriedState): void {
    this.#state = deserialize(encodeHandover(state))
    for (const port of this.#ports.values()) port.pause()
  }

  /** Call when the agent has stopped. @returns the state for the next one, if it restarts */
  async exec(startMs: number): Promise<CarriedState | undefined> {
    const state = this.#state
    if (state === undefined) return undefined
    for (const conn of this.#conns.splice(0)) conn.destroy()
    await sleep(this.host, startMs)
    this.#state = undefined
    return state
  }

  #own(conn: Conn): Conn {
    this.#conns.push(conn)
    return conn
  }

  async #open<Receiver, L extends Listener>(
    key: string,
    receiver: Receiver,
    open: (port: Port<Receiver>) => Promise<L>,
  ) {
    const port = (this.#ports.get(key) ?? new Port()) as Port<Receiver>
    let isPaused = false
    this.#ports.set(key, port)
    port.receiver = receiver
    if (port.listener === undefined) port.listener = await open(port)
    else this.host.soon(() => isPaused || port.resume())
    return {
      ...(port.listener as L),
      pause() {
        isPaused = true
        port.pause()
      },
      resume: port.resume,
      close: async () => (this.#state === undefined ? port.listener.close() : undefined),
    }
  }
}

type Handler = Parameters<Host['http']>[2]

/** Drains as host/http-server/drain.ts does on plaintext connections. */
async function serveHttp(host: Host, port: Port<Handler>, open: (handle: Handler) => Promise<Listener>) {
  const inFlight = new Set<{ request: HttpRequest; response: PromiseWithResolvers<HttpResponse> }>()
  function serve(request: HttpRequest, response = Promise.withResolvers<HttpResponse>()) {
    port.deliver(async () => {
      const exchange = { request, response }
      inFlight.add(exchange)
      const result = await port.receiver(request)
      if (inFlight.delete(exchange)) response.resolve(result)
    })
    return response.promise
  }
  const finished = () => Promise.all([...inFlight].map(({ response }) => response.promise))
  async function drain(): Promise<void> {
    port.pause()
    for (const each of [...inFlight].filter(({ request }) => isBlockingQuery(request)))
      void repeatWithoutWait(port.receiver, each.request).then(
        (got) => inFlight.delete(each) && each.response.resolve(got),
      )
    await settledWithin(host, 200, finished())
    for (const each of inFlight)
      if (each.request.method === 'GET' && inFlight.delete(each)) void serve(each.request, each.response)
    await settledWithin(host, 8000, finished())
  }
  return { ...(await open((request) => serve(request))), drain }
}
