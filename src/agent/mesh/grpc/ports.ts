/**
 * The public gRPC ports, `ports.grpc` and `ports.grpc_tls`. They are bound before the agent joins gossip, because
 * servers advertise them, and served once it has started. A port that cannot be bound fails the start, unless it is a
 * default, which several agents on one machine share: that is logged and stays disabled.
 *
 * On the TLS port of a server, a client that asks for the peering name (SNI) needs no certificate, and may call only
 * the peering stream's service. Such connections have a gRPC server of their own, so that peers cannot use up the
 * limits of proxies.
 */

import type { Disposables } from '../../../base/disposables.ts'
import { codeOf } from '../../../base/errno.ts'
import type { ReportLimit } from '../../../base/limits/limits.ts'
import { limitReporter } from '../../../base/limits/limits.ts'
import { messageOf } from '../../../base/message-of.ts'
import { joinHostPort, socketPath } from '../../../base/net/host-port.ts'
import { Admission, HANDSHAKES } from '../../../host/admission.ts'
import type { Cancel, Conn, ConnHandler, Host, Listener } from '../../../host/host.ts'
import { withListenError } from '../../../host/net/listen-error.ts'
import { overlap, withoutCovered } from '../../../host/net/wildcard.ts'
import { lazyModule } from '../../../host/process/descriptors.ts'
import type { GrpcMethod, GrpcMethods } from '../../../serve/grpc/call.ts'
import { lazyGrpcServer } from '../../../serve/grpc/lazy-server.ts'
import { DEFAULT_LIMITS, GRPC_LIMITS } from '../../../serve/grpc/limits.ts'
import type { GrpcServer } from '../../../serve/grpc/server.ts'
import type { Auditor } from '../../../serve/http/framework/audit.ts'
import { helloBytesNeeded, serverNameOf } from '../../../wire/client-hello.ts'
import { GRPC, GrpcError } from '../../../wire/grpc/frames.ts'
import { PEER_STREAM_SERVICE } from '../../../wire/rpc/grpc-methods.ts'
import type { Ports, RuntimeConfig } from '../../config/runtime.ts'
import type { AgentTls, PeerCredentials } from '../../network/tls/tls.ts'
import { grpcMeters } from '../../telemetry/meters.ts'

/** Per listener. Each proxy has one connection. */
const CONNECTIONS_MAX = 32_768

/** A peer has one stream. */
const PEER_STREAMS_MAX = 16
const NOT_FOR_PEERS = new GrpcError(GRPC.permissionDenied, 'invalid permissions to the specified endpoint')

/** @returns undefined unless it is the cluster's peering name. Rejects if the server has no certificate for it. */
export type PeerCredentialsFor = (serverName: string) => Promise<PeerCredentials | undefined>

export interface GrpcPorts {
  /** The bound ports: a configured 0 is resolved, and one that is disabled or could not be bound is -1. */
  readonly ports: Pick<Ports, 'grpc' | 'grpcTls'>
  /** Registers methods, before `open`. A function is called with the first connection, to load them. */
  add(methods: GrpcMethods | (() => Promise<GrpcMethods>)): void
  /** Accepts peers on the TLS port. */
  acceptPeers(credentialsFor: PeerCredentialsFor): void
  /** Starts serving. Connections accepted earlier wait until then. */
  open(audit: Auditor | undefined): void
}

export interface GrpcPortsDeps {
  config: RuntimeConfig
  host: Host
  tls: Pick<AgentTls, 'acceptGrpc' | 'acceptPeer'>
  disposables: Disposables
}

export async function bindGrpcPorts(deps: GrpcPortsDeps): Promise<GrpcPorts> {
  const { config, host, tls, disposables } = deps
  const log = host.log.named('grpc')
  const reportLimit = limitReporter({ now: () => host.now(), metrics: host.metrics, log })
  const limits = { ...DEFAULT_LIMITS, keepalive: config.grpcKeepalive }
  const registered: Parameters<GrpcPorts['add']>[0][] = []
  let auditor: Auditor | undefined
  let credentialsFor: PeerCredentialsFor | undefined
  const loadOptions = lazyModule(async () => {
    const tables = await Promise.all(registered.map((each) => (typeof each === 'function' ? each() : each)))
    const methods = new Map<string, GrpcMethod>(tables.flatMap((table) => Object.entries(table)))
    const observe = auditor && (await import('../../../serve/grpc/audit.ts')).auditCalls(auditor)
    const meters = grpcMeters(host.metrics, 'external')
    return { host, limits, meters, observe, methodAt: (path: string) => methods.get(path) }
  })
  const server = lazyGrpcServer(host, log, loadOptions)
  const peerServer = lazyGrpcServer(host, log, async () => {
    const options = await loadOptions()
    function methodAt(path: string) {
      if (!path.startsWith(PEER_STREAM_SERVICE)) throw NOT_FOR_PEERS
      return options.methodAt(path)
    }
    return { ...options, methodAt, limits: { ...limits, streamsMax: PEER_STREAMS_MAX } }
  })
  const perClient = new Map<string, number>()
  const handshakes = new Admission(host, HANDSHAKES)
  /** The connections that were accepted before `open`. */
  let early: (() => void)[] | undefined = []

  function accept(conn: Conn, secure: boolean): void {
    const { host: client } = conn.remote
    const open = perClient.get(client) ?? 0
    if (open >= config.grpcMaxConnsPerClient) {
      reportLimit(GRPC_LIMITS.clientConnections, { client, max: config.grpcMaxConnsPerClient })
      return conn.destroy()
    }
    perClient.set(client, open + 1)
    const release = () => {
      const left = perClient.get(client)! - 1
      if (left > 0) perClient.set(client, left)
      else perClient.delete(client)
    }
    const start = secure ? () => serveTls(conn, release) : () => conn.open(withClose(server.accept(conn), release))
    if (early === undefined) start()
    else early.push(start)
  }

  /**
   * The handshake waits for the client's first bytes, so that a TCP health check is not logged as a failure, and then
   * for its turn. Meanwhile the connection is read, so that a client that gives up leaves the queue.
   */
  function serveTls(conn: Conn, release: () => void): void {
    let isSecured = false
    /** The start of the handshake; undefined once it has begun. */
    let chunks: Uint8Array[] | undefined = []
    let missingBytes = 0
    let leave: Cancel | undefined
    async function secure(): Promise<void> {
      const first = Buffer.concat(chunks!)
      chunks = undefined
      conn.pause()
      conn.deadline(host.now() + limits.handshakeMs)
      // The reason of a failure has been logged.
      const accepted = await handshake(conn, first).catch(() => conn.destroy())
      leave?.()
      leave = undefined
      if (accepted === undefined) return
      const [secured, by] = accepted
      isSecured = true
      conn.deadline(null)
      secured.open(by.accept(secured))
    }
    conn.deadline(host.now() + limits.handshakeMs)
    conn.open({
      data(chunk) {
        if (chunks === undefined) return
        chunks.push(chunk)
        // Clients wait for a response, so this is at most the rest of a hello.
        if (leave !== undefined) return conn.pause()
        missingBytes -= chunk.length
        if (missingBytes > 0) return
        const first = Buffer.concat(chunks)
        missingBytes = credentialsFor === undefined ? 0 : helloBytesNeeded(first) - first.length
        if (missingBytes > 0) return
        conn.deadline(null)
        leave = handshakes.enter(() => void secure(), { source: conn.remote.host })
      },
      end: () => conn.destroy(),
      close(error) {
        release()
        leave?.()
        if (!isSecured && codeOf(error) === 'ETIMEDOUT') {
          reportLimit(GRPC_LIMITS.handshake, { client: conn.remote.host })
        }
      },
    })
  }

  async function handshake(conn: Conn, first: Uint8Array): Promise<[Conn, GrpcServer]> {
    const credentials = await credentialsFor?.(serverNameOf(first))
    if (credentials === undefined) return [await tls.acceptGrpc(conn, first), server]
    return [await tls.acceptPeer(conn, first, credentials), peerServer]
  }

  return {
    ports: {
      grpc: await listen(deps, 'grpc', (conn) => accept(conn, false), reportLimit),
      grpcTls: await listen(deps, 'grpc_tls', (conn) => accept(conn, true), reportLimit),
    },
    add: (methods) => void registered.push(methods),
    acceptPeers(given) {
      credentialsFor = given
    },
    open(audit) {
      auditor = audit
      // Registered last, so that calls end before the components that serve them stop.
      disposables.defer(async () => void (await Promise.all([server.stop(), peerServer.stop()])))
      for (const start of early ?? []) start()
      early = undefined
    },
  }
}

/** Listens on all addresses of a port, or on none. @returns the bound port, or -1 */
async function listen(
  { config, host, disposables }: GrpcPortsDeps,
  name: 'grpc' | 'grpc_tls',
  accept: (conn: Conn) => void,
  reportLimit: ReportLimit,
): Promise<number> {
  const key = name === 'grpc' ? 'grpc' : 'grpcTls'
  const [addresses, configured] = [config.addresses[key], config.ports[key]]
  if (configured < 0) return -1
  const listeners: Listener[] = []
  const options = {
    connectionsMax: CONNECTIONS_MAX,
    connectionsLimit: GRPC_LIMITS.connections,
    reportLimit,
    peers: 'client' as const,
    socket: config.http.socket,
  }
  let port = configured
  try {
    for (const address of withoutCovered(addresses)) {
      const isUnix = socketPath(address) !== undefined
      const at = { host: address, port: isUnix ? 0 : port }
      if (isOwnListener(config, at.host, at.port)) throw new Error('another listener of this agent has that address')
      const listening = host.listen(at, accept, options)
      const listener = await withListenError(isUnix ? 'unix' : 'tcp', at, listening)
      listeners.push(listener)
      if (!isUnix) port = listener.address.port
    }
  } catch (error) {
    await Promise.all(listeners.map((listener) => listener.close()))
    const problem = `failed to listen; free the port, or set ports.${name} to another or to -1`
    if (!config.optionalGrpcPorts.includes(key))
      throw new Error(`gRPC port ${configured}: ${problem}: ${messageOf(error)}`, { cause: error })
    host.log.warn(`gRPC port disabled: ${problem}`, { port: configured, error: messageOf(error) })
    return -1
  }
  for (const listener of listeners) {
    disposables.defer(() => listener.close())
    const path = socketPath(listener.address.host)
    const address = path ?? joinHostPort(listener.address.host, port)
    host.log.info('Started gRPC listeners', { port_name: name, address, network: path ? 'unix' : 'tcp' })
  }
  return listeners.length === 0 ? -1 : port
}

function withClose(handler: ConnHandler, onClose: () => void): ConnHandler {
  return {
    data: (chunk) => handler.data(chunk),
    end: () => handler.end(),
    drain: () => handler.drain?.(),
    close(error) {
      onClose()
      handler.close(error)
    },
  }
}

/** Whether one of the agent's other listeners, which are bound later, needs this address. */
function isOwnListener({ ports, addresses, bindAddr, gossip, server }: RuntimeConfig, host: string, port: number) {
  const others: [hosts: readonly string[], port: number][] = [
    [addresses.http, ports.http],
    [addresses.https, ports.https],
    [addresses.dns, ports.dns],
    [[gossip.lan.bindAddr], ports.serfLan],
    [[gossip.wan.bindAddr], server ? ports.serfWan : -1],
    [[bindAddr], server ? ports.server : -1],
  ]
  if (socketPath(host) !== undefined) return others.some(([hosts, other]) => other >= 0 && hosts.includes(host))
  const overlaps = (other: string) => socketPath(other) === undefined && overlap(other, host)
  return port > 0 && others.some(([hosts, other]) => other === port && hosts.some(overlaps))
}
