/**
 * A program that joins the service mesh as a service. It accepts the connections that intentions allow, and connects to
 * other services by name, all over mutual TLS. Source: Consul's connect/service.go and tls.go.
 */
import { connect as connectTcp } from 'node:net'
import { createServer, type Server, type TLSSocket, type TlsOptions } from 'node:tls'
import type { Consul } from '../api/index.ts'
import { messageOf } from '../base/message-of.ts'
import type { Millis } from '../base/text/units.ts'
import { timeoutSignal } from '../base/time/timers.ts'
import { type ConnectOptions, connect as connectAgent } from '../client/index.ts'
import { parseMeshId } from '../core/mesh/ids.ts'
import { type Credentials, meshContextOptions } from '../host/tls/contexts.ts'
import { connectTls, peerChain, verifyPeer } from '../host/tls/handshake.ts'
import type { Certificate } from '../host/x509/parse.ts'
import { trustStoreOf } from '../host/x509/trust-store.ts'
import { type Identity, watchIdentity } from './identity.ts'
import { type Destination, findInstances, type Instance } from './instances.ts'
import { LARGE_BUFFER, TCP_OPTIONS } from './relay.ts'

const CONNECT_MS: Millis = 10_000
const HANDSHAKE_MS: Millis = 10_000
const AUTHORIZE_MS: Millis = 10_000

export interface MeshOptions {
  /** An API client, or the options to create one. Defaults to the agent named by the environment. */
  agent?: Consul | ConnectOptions
  /** Receives rejected connections and failed renewals. Nothing is logged otherwise. */
  onError?(error: Error): void
}

export interface MeshMember extends AsyncDisposable {
  readonly service: string
  /**
   * Creates a server that accepts connections from services authorized to reach this one; call `listen` on it. The
   * options are those of `tls.createServer`, except that certificates are managed automatically.
   */
  createServer(onConnection: (socket: MeshSocket) => void, options?: TlsOptions): Server
  /** Connects to a healthy instance of the service and verifies its identity. Tries other instances if one fails. */
  connect(to: string | Destination, options?: { timeoutMs?: Millis; signal?: AbortSignal }): Promise<MeshSocket>
  /** Stops watching the agent. The program must close its own connections and servers. */
  leave(): Promise<void>
}

/** A TLS socket with the name of the peer service. */
export type MeshSocket = TLSSocket & { readonly peerService: string }

/**
 * Joins the mesh as `service`. Resolves once the agent has issued a certificate. The token needs `service:write` on the
 * service.
 */
export async function joinMesh(service: string, options: MeshOptions = {}): Promise<MeshMember> {
  const agent = options.agent ?? {}
  const consul = 'kv' in agent ? agent : connectAgent({ keepAlive: true, ...agent })
  const report = (error: unknown) => options.onError?.(error instanceof Error ? error : new Error(String(error)))
  const stopped = new AbortController()
  const identity = await watchIdentity(consul, service, stopped.signal, report)
  const leave = async () => stopped.abort()
  return {
    service,
    createServer: (onConnection, tls) => serve({ consul, service, identity, report }, onConnection, tls),
    connect: (to, connectOptions) =>
      connectTo(consul, identity, typeof to === 'string' ? { name: to } : to, connectOptions),
    leave,
    [Symbol.asyncDispose]: leave,
  }
}

interface ServerDeps {
  consul: Consul
  service: string
  identity: Identity
  report(error: unknown): void
}

function serve(
  { consul, service, identity, report }: ServerDeps,
  onConnection: (socket: MeshSocket) => void,
  options: TlsOptions = {},
): Server {
  const server = createServer({
    handshakeTimeout: HANDSHAKE_MS,
    ...TCP_OPTIONS,
    ...meshContextOptions(identity.credentials(), options),
    // The client is verified by `admit`, instead of by OpenSSL.
    requestCert: true,
    rejectUnauthorized: false,
    // A FIN during the handshake must close the socket; the caller's `allowHalfOpen` applies only after the handshake.
    allowHalfOpen: false,
  })
  const renew = (credentials: Credentials) => server.setSecureContext(meshContextOptions(credentials, options))
  let unsubscribe = identity.onChange(renew)
  server.on('close', () => {
    unsubscribe()
    server.once('listening', () => {
      renew(identity.credentials())
      unsubscribe = identity.onChange(renew)
    })
  })
  server.on('tlsClientError', (error: NodeJS.ErrnoException, socket) => {
    // Node leaves the socket open after a handshake timeout.
    socket.destroy()
    // Do not report a client that just disconnects, as every TCP health check does.
    if (error.code !== 'ECONNRESET') report(new Error(`a connection was refused: ${error.message}`, { cause: error }))
  })
  server.on('secureConnection', (socket) => {
    socket.allowHalfOpen = options.allowHalfOpen ?? false
    // Data that arrives before authorization stays buffered in the socket.
    const onSocketError = (error: Error) => report(error)
    socket.on('error', onSocketError)
    admit(consul, service, identity, socket).then(
      (peer) => {
        if (socket.destroyed) return
        socket.off('error', onSocketError)
        const ended = socket.readableEnded
        onConnection(Object.assign(socket, { peerService: peer }))
        // Emit 'end' again if the FIN arrived during authorization, before the handler could listen for it.
        if (ended) socket.emit('end')
      },
      (error: unknown) => {
        report(new Error(`a connection was refused: ${messageOf(error)}`, { cause: error }))
        socket.destroy()
      },
    )
  })
  return server
}

/** @returns the client's service name. Rejects if it is not authorized or the check fails. */
async function admit(consul: Consul, service: string, identity: Identity, socket: TLSSocket): Promise<string> {
  const { uri, serial } = idOf(verifyClient(identity, socket))
  const id = parseMeshId(uri)
  if (id.kind !== 'service') throw new Error(`${uri} is not a service identity`)
  const request = { Target: service, ClientCertURI: uri, ClientCertSerial: serial }
  const { Authorized, Reason } = await consul.connect.authorize(request, { signal: AbortSignal.timeout(AUTHORIZE_MS) })
  if (!Authorized) throw new Error(`${id.service} may not connect to ${service}: ${Reason}`)
  return id.service
}

/** Closes the socket immediately on failure, before the program's own 'secureConnection' listeners see it. */
function verifyClient(identity: Identity, socket: TLSSocket): Certificate {
  try {
    const [leaf] = verifyPeer(trustStoreOf(identity.credentials().ca), peerChain(socket), { usage: 'client' })
    markVerified(socket)
    return leaf
  } catch (error) {
    socket.destroy()
    throw error
  }
}

/** Overrides OpenSSL's verification result, which programs may inspect. */
function markVerified(socket: TLSSocket): TLSSocket {
  return Object.assign(socket, { authorized: true, authorizationError: null })
}

async function connectTo(
  consul: Consul,
  identity: Identity,
  destination: Destination,
  { timeoutMs = CONNECT_MS, signal }: { timeoutMs?: Millis; signal?: AbortSignal } = {},
): Promise<MeshSocket> {
  const timeout = timeoutSignal(timeoutMs)
  const deadline = signal === undefined ? timeout : AbortSignal.any([timeout, signal])
  let last: unknown
  for (const instance of await findInstances(consul, destination, deadline)) {
    try {
      return await dial(instance, identity, deadline)
    } catch (error) {
      last = error
      if (deadline.aborted) break
    }
  }
  throw new Error(`cannot connect to "${destination.name}": ${messageOf(last)}`, { cause: last })
}

async function dial({ host, port, id }: Instance, identity: Identity, deadline: AbortSignal): Promise<MeshSocket> {
  const context = identity.context()
  const { socket, path } = await connectTls(connectTcp({ host, port, allowHalfOpen: true, ...TCP_OPTIONS }), {
    context,
    trust: trustStoreOf(identity.credentials().ca),
    // A service is identified by the SPIFFE ID in its certificate, not by a host name.
    name: undefined,
    signal: deadline,
    socketOptions: LARGE_BUFFER,
  }).catch((error: unknown) => {
    throw deadline.aborted ? new Error(`timed out connecting to ${host}:${port}`) : error
  })
  const { uri } = idOf(path![0])
  if (matchesIdentity(uri, id)) return Object.assign(markVerified(socket), { peerService: id.service })
  socket.destroy()
  throw new Error(`${host}:${port} is ${uri}, not ${id.service} of ${id.datacenter}`)
}

function matchesIdentity(uri: string, { service, datacenter }: Instance['id']): boolean {
  try {
    const id = parseMeshId(uri)
    const isSame = (one: string, other: string) => one.toLowerCase() === other.toLowerCase()
    return id.kind === 'service' && isSame(id.service, service) && isSame(id.datacenter, datacenter)
  } catch {
    return false
  }
}

/** The SPIFFE ID, and the serial number in Consul's format. */
function idOf({ names, serial }: Certificate): { uri: string; serial: string } {
  const bytes = serial
    .toString('hex')
    .replace(/^00(?=.)/, '')
    .match(/../g)!
  return { uri: names?.uri[0] ?? '', serial: bytes.join(':') }
}
