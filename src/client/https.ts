/**
 * HTTPS requests of the API client, over connections that host/tls/tls.ts has verified before a request is written.
 */
import type { Agent, ClientRequest, RequestOptions } from 'node:http'
import { connect, type Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import { makePool, openRequest } from '../host/http-client/node-http.ts'
import { type TlsClientOptions, upgradeToTls } from '../host/tls/tls.ts'

export interface TlsOptions {
  /** PEM certificates; undefined for the system CAs. */
  ca?: string[]
  cert?: string
  key?: string
  serverName?: string
  verify: boolean
}

interface ClientOptions {
  tls?: TlsOptions
  keepAlive?: boolean
}

const HTTPS_PORT = 443

/**
 * TLS options and connection pool of each client. Never shared, so that a connection is not reused under other
 * credentials or CAs.
 */
const clients = new WeakMap<ClientOptions, { tls: Omit<TlsClientOptions, 'host'>; pool: Agent | undefined }>()

function clientOf(options: ClientOptions) {
  const client = clients.get(options) ?? { tls: tlsOf(options.tls), pool: options.keepAlive ? makePool() : undefined }
  clients.set(options, client)
  return client
}

/** @param socket an open connection to use, such as a tunnel through a proxy */
export function connectTls(settings: RequestOptions, options: ClientOptions, socket?: Socket): Promise<Duplex> {
  const { socketPath: path, signal = new AbortController().signal } = settings
  const [host, port] = [settings.host ?? 'localhost', Number(settings.port ?? HTTPS_PORT)]
  const dial = () => (path === undefined ? connect({ host, port, noDelay: true }) : connect({ path }))
  return upgradeToTls(socket ?? dial().on('error', () => {}), { ...clientOf(options).tls, host }, signal)
}

/** @param socket as for `connectTls` */
export function openHttps(settings: RequestOptions, options: ClientOptions, socket?: Socket): ClientRequest {
  return openRequest({
    ...settings,
    defaultPort: HTTPS_PORT,
    pool: socket === undefined ? clientOf(options).pool : undefined,
    createConnection(_, done) {
      connectTls(settings, options, socket).then(
        (verified) => done(null, verified),
        (error: Error) => done(error, undefined as never),
      )
      return undefined
    },
  })
}

function tlsOf({ ca, cert = '', key = '', serverName = '', verify }: TlsOptions = { verify: true }) {
  // An empty list would select the system CAs, but an empty CA directory must trust nothing.
  const credentials = { ca: ca?.length === 0 ? [''] : (ca ?? []), cert, key }
  return { credentials, serverName, skipVerify: !verify, protocol: '' }
}
