/**
 * A program that takes part in the service mesh as a service: it lets in whom intentions allow, and reaches others by their
 * names. Connections are TLS with both ends' certificates. Source of the rules: Consul's connect/service.go and tls.go.
 */
import { connect as connectTcp } from 'node:net'
import { createServer, type Server, type TLSSocket, type TlsOptions } from 'node:tls'
import type { Consul } from '../api/index.ts'
import { messageOf } from '../base/message-of.ts'
import type { Millis } from '../base/units.ts'
import { type ConnectOptions, connect as connectAgent } from '../client/index.ts'
import { parseMeshId } from '../core/mesh/ids.ts'
import { type Credentials, meshContextOptions } from '../host/tls/contexts.ts'
import { connectTls, peerChain, verifyPeer } from '../host/tls/handshake.ts'
import type { Certificate } from '../host/x509/parse.ts'
import { trustStoreOf } from '../host/x509/trust-store.ts'
import { type Identity, takeIdentity } from './identity.ts'
import { type Destination, findInstances, type Instance } from './instances.ts'
import { ROOMY, TCP_OPTIONS } from './relay.ts'

const CONNECT_MS: Millis = 10_000
const HANDSHAKE_MS: Millis = 10_000
const AUTHORIZE_MS: Millis = 10_000

export interface MeshOptions {
  /** The agent, by a client of it or by where it is; else as the environment says. */
  agent?: Consul | ConnectOptions
  /** Told of connections that were refused and of renewals that failed; nothing is printed by itself. */
  onError?(error: Error): void
}

export interface MeshMember extends AsyncDisposable {
  readonly service: string
  /**
   * A server that hands over connections from services which may connect to this one. Call `listen` on it. Options as of
   * `tls.createServer`; certificates are taken care of.
   */
  createServer(onConnection: (socket: MeshSocket) => void, options?: TlsOptions): Server
  /** A connection to a healthy instance of the service, which has proven to be one. Others are tried if one fails. */
  connect(to: string | Destination, options?: { timeoutMs?: Millis; signal?: AbortSignal }): Promise<MeshSocket>
  /** Ends what is followed at the agent; connections and servers are the program's own. */
  leave(): Promise<void>
}

/** With the name of the service at the other end. */
export type MeshSocket = TLSSocket & { readonly peerService: string }

/** Becomes the service: resolves once the agent has given a certificate. The token must allow `service:write` for it. */
export async function joinMesh(service: string, options: MeshOptions = {}): Promise<MeshMember> {
  const given = options.agent ?? {}
  const consul = 'kv' in given ? given : connectAgent({ keepAlive: true, ...given })
  const told = (error: unknown) => options.onError?.(error instanceof Error ? error : new Error(String(error)))
  const gone = new AbortController()
  const identity = await takeIdentity(consul, service, gone.signal, told)
  const leave = async () => gone.abort()
  return {
    service,
    createServer: (onConnection, tls) => serve({ consul, service, identity, told }, onConnection, tls),
    connect: (to, wish) => reach(consul, identity, typeof to === 'string' ? { name: to } : to, wish),
    leave,
    [Symbol.asyncDispose]: leave,
  }
}

interface Standing {
  consul: Consul
  service: string
  identity: Identity
  told(error: unknown): void
}

function serve(
  { consul, service, identity, told }: Standing,
  onConnection: (socket: MeshSocket) => void,
  options: TlsOptions = {},
): Server {
  const server = createServer({
    ...{ handshakeTimeout: HANDSHAKE_MS, ...TCP_OPTIONS },
    ...meshContextOptions(identity.credentials(), options),
    // The client is verified by `admit`, instead of by OpenSSL.
    ...{ requestCert: true, rejectUnauthorized: false },
    // A FIN during the handshake must close the socket; the caller's choice applies after it.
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
    // A client that hangs up was not refused: every TCP health check does so.
    if (error.code !== 'ECONNRESET') told(new Error(`a connection was refused: ${error.message}`, { cause: error }))
  })
  server.on('secureConnection', (socket) => {
    socket.allowHalfOpen = options.allowHalfOpen ?? false
    // Whatever comes before it is known who may send it waits in the socket.
    const lost = (error: Error) => told(error)
    socket.on('error', lost)
    admit(consul, service, identity, socket).then(
      (peer) => {
        if (socket.destroyed) return
        socket.off('error', lost)
        const ended = socket.readableEnded
        onConnection(Object.assign(socket, { peerService: peer }))
        // The FIN arrived during authorization, before the handler could listen for it.
        if (ended) socket.emit('end')
      },
      (error: unknown) => {
        told(new Error(`a connection was refused: ${messageOf(error)}`, { cause: error }))
        socket.destroy()
      },
    )
  })
  return server
}

/** @returns who connects. Rejects when it may not, and when that cannot be learnt */
async function admit(consul: Consul, service: string, identity: Identity, socket: TLSSocket): Promise<string> {
  const { uri, serial } = idOf(verifyClient(identity, socket))
  const id = parseMeshId(uri)
  if (id.kind !== 'service') throw new Error(`${uri} is no service`)
  const asked = { Target: service, ClientCertURI: uri, ClientCertSerial: serial }
  const { Authorized, Reason } = await consul.connect.authorize(asked, { signal: AbortSignal.timeout(AUTHORIZE_MS) })
  if (!Authorized) throw new Error(`${id.service} may not connect to ${service}: ${Reason}`)
  return id.service
}

/** Closes the socket at once on failure, before the program's own listeners for 'secureConnection' see it. */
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

/** Replaces OpenSSL's verdict, which programs may look at. */
function markVerified(socket: TLSSocket): TLSSocket {
  return Object.assign(socket, { authorized: true, authorizationError: null })
}

async function reach(
  consul: Consul,
  identity: Identity,
  destination: Destination,
  { timeoutMs = CONNECT_MS, signal }: { timeoutMs?: Millis; signal?: AbortSignal } = {},
): Promise<MeshSocket> {
  const late = AbortSignal.timeout(timeoutMs)
  const over = signal === undefined ? late : AbortSignal.any([late, signal])
  let last: unknown
  for (const instance of await findInstances(consul, destination, over)) {
    try {
      return await dial(instance, identity, over)
    } catch (error) {
      last = error
      if (over.aborted) break
    }
  }
  throw new Error(`cannot connect to "${destination.name}": ${messageOf(last)}`, { cause: last })
}

async function dial({ host, port, id }: Instance, identity: Identity, over: AbortSignal): Promise<MeshSocket> {
  const context = identity.context()
  const { socket, path } = await connectTls(connectTcp({ host, port, allowHalfOpen: true, ...TCP_OPTIONS }), {
    context,
    trust: trustStoreOf(identity.credentials().ca),
    // A service is identified by the SPIFFE ID in its certificate, not by a host name.
    name: undefined,
    signal: over,
    socketOptions: ROOMY,
  }).catch((error: unknown) => {
    throw over.aborted ? new Error(`${host}:${port} did not answer in time`) : error
  })
  const { uri } = idOf(path![0])
  if (isOf(uri, id)) return Object.assign(markVerified(socket), { peerService: id.service })
  socket.destroy()
  throw new Error(`${host}:${port} is ${uri}, not ${id.service} of ${id.datacenter}`)
}

function isOf(uri: string, { service, datacenter }: Instance['id']): boolean {
  try {
    const id = parseMeshId(uri)
    const isSame = (one: string, other: string) => one.toLowerCase() === other.toLowerCase()
    return id.kind === 'service' && isSame(id.service, service) && isSame(id.datacenter, datacenter)
  } catch {
    return false
  }
}

/** The SPIFFE ID, and the serial number as Consul writes it. */
function idOf({ names, serial }: Certificate): { uri: string; serial: string } {
  const bytes = serial
    .toString('hex')
    .replace(/^00(?=.)/, '')
    .match(/../g)!
  return { uri: names?.uri[0] ?? '', serial: bytes.join(':') }
}
