/**
 * Renews leases at a fixed rate over HTTPS, as a load balancer would send them: to the servers in turn, and to another
 * after a failure. It writes prepared bytes, since Node's HTTP client takes more CPU time than the servers.
 */
import { connect, type TLSSocket } from 'node:tls'
import { clockMs } from '../datacenter/clock.ts'
import type { Agent } from '../table/agents.ts'
import type { Cluster } from './cluster.ts'

/** Each has one request in flight. */
const CONNECTIONS_PER_SERVER = 64
const RECONNECT_MS = 100
const OK = 'HTTP/1.1 200'

interface Renewal {
  request: Buffer
  /** Set until it is acknowledged. Meanwhile, its lease gets no further one. */
  dueMs: number | undefined
  /** When its latest attempt was written to a connection. */
  sentMs: number
}

export interface RenewalCounts {
  renewed: number
  /** Given up at their timeout. */
  timedOut: number
  /** Attempts with an error status or a lost connection. They are repeated. */
  failed: number
  /** The longest time from when a renewal was due until it was acknowledged. */
  delayMsMax: number
  /** The longest part of that time in which a renewal waited here for a free connection. */
  unsentMsMax: number
  /** The acknowledged renewals by the server's role, and the time from their sending to the response. */
  served: Map<string, { count: number; totalMs: number; longestMs: number }>
  /** When the first renewal was acknowledged that became due after the counts were reset. */
  firstAtMs: number | undefined
}

export class Renewer {
  /** Only this many leases are renewed, while the others are being registered. */
  registered = 0
  readonly #renewals: Renewal[]
  /** With the renewal that each has in flight. */
  readonly #sockets = new Map<TLSSocket, Renewal | undefined>()
  readonly #timeoutMs: number
  readonly #idle: ((renewal: Renewal) => void)[] = []
  /** A queue in two parts, since `shift` copies a long array. `#next` is in reverse order. */
  #waiting: Renewal[] = []
  #next: Renewal[] = []
  readonly #timer: NodeJS.Timeout
  #counts = noCounts()
  #countsFromMs = 0
  #isStopped = false

  /** @param timeoutMs counts from when a renewal is due. One that is then unanswered costs its connection */
  constructor(
    { servers, token }: Pick<Cluster, 'servers' | 'token'>,
    paths: string[],
    periodMs: number,
    timeoutMs = Infinity,
  ) {
    this.#timeoutMs = timeoutMs
    const headers = `Host: 127.0.0.1\r\nX-Consul-Token: ${token}\r\nContent-Length: 0`
    this.#renewals = paths.map((path) => ({
      request: Buffer.from(`PUT ${path} HTTP/1.1\r\n${headers}\r\n\r\n`),
      dueMs: undefined,
      sentMs: 0,
    }))
    for (let i = 0; i < CONNECTIONS_PER_SERVER; i++) for (const server of servers) this.#connect(server)
    const [startMs, gapMs] = [clockMs(), periodMs / paths.length]
    let sent = 0
    this.#timer = setInterval(() => {
      for (const nowMs = clockMs(); startMs + sent * gapMs <= nowMs; sent++) {
        const n = sent % paths.length
        const renewal = this.#renewals[n]!
        if (n >= this.registered || renewal.dueMs !== undefined) continue
        renewal.dueMs = startMs + sent * gapMs
        this.#waiting.push(renewal)
      }
      if (timeoutMs < Infinity)
        for (const [socket, renewal] of this.#sockets) if (renewal && this.#isLate(renewal)) socket.destroy()
      this.#pump()
    }, 1)
  }

  get counts(): Readonly<RenewalCounts> {
    return this.#counts
  }

  /** @returns the counts since the previous call */
  takeCounts(): RenewalCounts {
    const counts = this.#counts
    this.#counts = noCounts()
    this.#countsFromMs = clockMs()
    return counts
  }

  stop(): void {
    this.#isStopped = true
    clearInterval(this.#timer)
    for (const socket of this.#sockets.keys()) socket.destroy()
  }

  #isLate({ dueMs }: Renewal): boolean {
    return clockMs() - dueMs! > this.#timeoutMs
  }

  #giveUp(renewal: Renewal): void {
    this.#counts.timedOut += 1
    renewal.dueMs = undefined
  }

  #pump(): void {
    while (this.#idle.length > 0 && this.#next.length + this.#waiting.length > 0) {
      if (this.#next.length === 0) [this.#next, this.#waiting] = [this.#waiting.reverse(), this.#next]
      const renewal = this.#next.pop()!
      if (this.#isLate(renewal)) this.#giveUp(renewal)
      else this.#idle.shift()!(renewal)
    }
  }

  /** A server closes a connection that sends nothing at first, so it is replaced while the server runs. */
  #connect(server: Agent): void {
    // Like the other load generators, it does not verify the server's certificate.
    const socket = connect({ host: '127.0.0.1', port: server.ports.https, rejectUnauthorized: false }).setNoDelay()
    const send = (renewal: Renewal) => {
      this.#sockets.set(socket, renewal)
      renewal.sentMs = clockMs()
      socket.write(renewal.request)
    }
    const settle = (isRenewed: boolean) => {
      const current = this.#sockets.get(socket)
      if (current !== undefined) this.#settle(current, server, isRenewed)
      this.#sockets.set(socket, undefined)
    }
    socket.once('secureConnect', () => this.#idle.push(send))
    socket.on('data', (response: Buffer) => {
      // The body of an error may arrive on its own.
      if (response.toString('latin1', 0, 5) !== 'HTTP/') return
      settle(response.toString('latin1', 0, OK.length) === OK)
      this.#idle.push(send)
      this.#pump()
    })
    socket.on('error', () => {})
    socket.on('close', () => {
      if (this.#idle.includes(send)) this.#idle.splice(this.#idle.indexOf(send), 1)
      settle(false)
      this.#sockets.delete(socket)
      setTimeout(() => this.#isStopped || server.child.killed || this.#connect(server), RECONNECT_MS)
    })
    this.#sockets.set(socket, undefined)
  }

  #settle(renewal: Renewal, { role }: Agent, isRenewed: boolean): void {
    const [counts, nowMs] = [this.#counts, clockMs()]
    if (this.#isLate(renewal)) return this.#giveUp(renewal)
    if (!isRenewed) {
      counts.failed += 1
      this.#waiting.push(renewal)
      return
    }
    counts.renewed += 1
    counts.delayMsMax = Math.max(counts.delayMsMax, nowMs - renewal.dueMs!)
    counts.unsentMsMax = Math.max(counts.unsentMsMax, renewal.sentMs - renewal.dueMs!)
    if (!counts.served.has(role)) counts.served.set(role, { count: 0, totalMs: 0, longestMs: 0 })
    const served = counts.served.get(role)!
    served.count += 1
    served.totalMs += nowMs - renewal.sentMs
    served.longestMs = Math.max(served.longestMs, nowMs - renewal.sentMs)
    if (renewal.dueMs! > this.#countsFromMs) counts.firstAtMs ??= nowMs
    renewal.dueMs = undefined
  }
}

const noCounts = (): RenewalCounts => ({
  renewed: 0,
  timedOut: 0,
  failed: 0,
  delayMsMax: 0,
  unsentMsMax: 0,
  served: new Map(),
  firstAtMs: undefined,
})
