/**
 * A proxy of the mesh: it takes connections for a service that knows nothing of the mesh, and offers others to it at ports of
 * this machine. Its settings may change while it runs; connections that stand go on. Source: Consul's connect/proxy.
 */
import { once } from 'node:events'
import { connect as connectTcp, createServer, type Server, type Socket } from 'node:net'
import type { Consul } from '../api/index.ts'
import { joinHostPort } from '../base/host-port.ts'
import type { Log } from '../base/log.ts'
import { messageOf } from '../base/message-of.ts'
import type { Millis } from '../base/units.ts'
import { joinMesh, type MeshMember } from './member.ts'
import { type ProxySettings, type PublicListener, type Upstream, upstreamText } from './proxy-settings.ts'
import { ROOMY, relay, TCP_OPTIONS } from './relay.ts'

export interface MeshProxy {
  /** Resolves once it listens as the settings say; what cannot be is in the log. */
  set(settings: ProxySettings): Promise<void>
  /** Takes no connections any more, and ends those that there are: at once where nothing flows, else soon. */
  stop(): Promise<void>
}

/** Where nothing has moved for so long, nothing flows. */
const QUIET_MS: Millis = 300
const DRAIN_MS_MAX: Millis = 5_000

export function makeProxy(consul: Consul, log: Log): MeshProxy {
  /** By all that their settings say: another setting is another listener. */
  const listeners = new Map<string, Server>()
  /** And what each leads to, once that is there. */
  const connections = new Map<Socket, Socket | undefined>()
  let member: { service: string; joined: Promise<MeshMember> } | undefined
  let stopped = false
  let turn: Promise<void> = Promise.resolve()

  function memberOf(service: string): Promise<MeshMember> {
    if (member?.service !== service) {
      void member?.joined.then((former) => former.leave()).catch(() => {})
      const onError = (error: Error) => log.error(error.message)
      member = { service, joined: joinMesh(service, { agent: consul, onError }) }
    }
    return member.joined
  }

  async function join(from: Socket, dial: (signal: AbortSignal) => Promise<Socket>): Promise<void> {
    connections.set(from, undefined)
    from.on('error', () => {})
    const gone = new AbortController()
    const abort = () => gone.abort()
    from.once('close', abort)
    try {
      const other = await dial(gone.signal)
      from.off('close', abort)
      if (connections.has(from)) connections.set(from, other)
      else other.destroy()
      await relay(from, other)
    } catch (error) {
      if (!gone.signal.aborted) log.error('failed to dial', { error: messageOf(error) })
      from.destroy()
    }
    connections.delete(from)
  }

  async function drain(): Promise<void> {
    const until = Date.now() + DRAIN_MS_MAX
    const before = new Map<Socket, number>()
    while (connections.size > 0) {
      for (const [from, to] of connections) {
        const moved = to === undefined ? 0 : progress(from) + progress(to)
        if (to !== undefined && moved !== before.get(from) && Date.now() < until) {
          before.set(from, moved)
          continue
        }
        connections.delete(from)
        from.destroy()
        to?.destroy()
      }
      if (connections.size > 0) await new Promise((done) => setTimeout(done, QUIET_MS))
    }
  }

  function openUpstream(self: MeshMember, upstream: Upstream): Server {
    const { name, query, datacenter, connectMs } = upstream
    return createServer({ allowHalfOpen: true, ...TCP_OPTIONS, ...ROOMY }, (socket) => {
      void join(socket, (signal) => self.connect({ name, query, datacenter }, { timeoutMs: connectMs, signal }))
    })
  }

  function openPublic(self: MeshMember, { target, connectMs, handshakeMs }: PublicListener): Server {
    const options = { handshakeTimeout: handshakeMs, allowHalfOpen: true, ...TCP_OPTIONS, ...ROOMY }
    return self.createServer((socket) => void join(socket, (signal) => dialLocal(target, connectMs, signal)), options)
  }

  async function listen(key: string, name: string, { host, port }: { host: string; port: number }, server: Server) {
    listeners.set(key, server)
    log.info('Starting listener', { listener: name, bind_addr: joinHostPort(host, port) })
    try {
      server.listen({ host, port })
      await once(server, 'listening')
      server.on('error', (error) => log.error('listener failed', { listener: name, error: error.message }))
    } catch (error) {
      listeners.delete(key)
      log.error('failed to start listener', { listener: name, error: messageOf(error) })
    }
  }

  async function apply({ service, listener, upstreams }: ProxySettings): Promise<void> {
    const self = await memberOf(service)
    const keyOf = (given: object) => JSON.stringify([service, given])
    const wanted = new Set([...upstreams, ...(listener === undefined ? [] : [listener])].map(keyOf))
    for (const [key, server] of listeners) {
      if (wanted.has(key)) continue
      listeners.delete(key)
      await closed(server)
    }
    if (stopped) return
    const missing = (given: object) => !listeners.has(keyOf(given))
    await Promise.all([
      ...upstreams
        .filter(missing)
        .map((each) => listen(keyOf(each), upstreamText(each), each, openUpstream(self, each))),
      ...(listener !== undefined && missing(listener)
        ? [listen(keyOf(listener), 'public listener', listener, openPublic(self, listener))]
        : []),
    ])
  }

  return {
    set(settings) {
      const mine = turn.then(() => (stopped ? undefined : apply(settings)))
      turn = mine.catch(() => {})
      return mine
    },
    async stop() {
      stopped = true
      for (const server of listeners.values()) server.close()
      await drain()
      await member?.joined.then((self) => self.leave()).catch(() => {})
    },
  }
}

/** Grows with all that comes in and that goes out again. */
function progress({ bytesRead, writableLength }: Socket): number {
  return bytesRead - writableLength
}

/** Its port is free then; connections go on. */
function closed(server: Server): Promise<void> {
  return new Promise((done) => {
    // `close` calls back when the last connection has ended, which may be never.
    server.close()
    setImmediate(done)
  })
}

function dialLocal({ host, port }: PublicListener['target'], timeoutMs: Millis, signal: AbortSignal): Promise<Socket> {
  return new Promise((resolve, reject) => {
    const socket = connectTcp({ host, port, allowHalfOpen: true, signal, ...TCP_OPTIONS, ...ROOMY })
    const late = setTimeout(
      () => socket.destroy(new Error(`${joinHostPort(host, port)} did not answer in time`)),
      timeoutMs,
    )
    socket.once('error', reject)
    socket.once('connect', () => {
      clearTimeout(late)
      socket.off('error', reject)
      resolve(socket)
    })
    socket.once('close', () => clearTimeout(late))
  })
}
