/** Turns a client's options and Consul's environment variables into its settings and its routes to agents. */
import type { AgentRoute, ClientOptions, Transport } from '../api/transport/client.ts'
import type { WithTokenSource } from '../api/transport/token.ts'
import { parseGoBool } from '../base/go/flags.ts'
import { quoteGo } from '../base/go/quote.ts'
import { ClientConfigError, type Environment, readFolder, readKeyPair, readText, tokenOrSource } from './credentials.ts'
import { nodeTransport, type TlsOptions } from './transport.ts'

export type { Environment }

/** Empty strings count as not set. */
export interface ConnectOptions {
  /** host:port with an optional http:// or https:// prefix, or unix:// and a socket path. Default: CONSUL_HTTP_ADDR. */
  address?: string
  /**
   * Several agents of one datacenter, instead of `address`. After a failure the next one is used. A write is repeated
   * there only if it was never sent. `agent`, and `announce` without `node`, always use the first.
   */
  addresses?: readonly string[]
  /**
   * Time limit of a request, in addition to the wait of a blocking query; 0 for none. Streams have none. Default: 60 s,
   * or 10 s with several addresses and in helpers that retry.
   */
  timeoutMs?: number
  /** ACL token. Default: CONSUL_HTTP_TOKEN. */
  token?: string
  /**
   * File containing the token, which may be replaced at any time. Takes precedence over `token`. Default, without
   * `token`: CONSUL_HTTP_TOKEN_FILE.
   */
  tokenFile?: string
  datacenter?: string
  /** Default: CONSUL_NAMESPACE. */
  namespace?: string
  /** Default: CONSUL_PARTITION. */
  partition?: string
  /** CA file and directory for verifying the agent. Defaults: CONSUL_CACERT, CONSUL_CAPATH. */
  caFile?: string
  caPath?: string
  /** Client certificate and key for mutual TLS. Defaults: CONSUL_CLIENT_CERT, CONSUL_CLIENT_KEY. */
  certFile?: string
  keyFile?: string
  /** Name to verify the agent's certificate against, instead of its host. Default: CONSUL_TLS_SERVER_NAME. */
  serverName?: string
  /** Reuses connections, for programs that make many requests. */
  keepAlive?: boolean
  /** Defaults to `process.env`. */
  env?: Environment
  /** Receives warnings about invalid environment variables, and about an empty or invalid token file. */
  warn?(line: string): void
  /** Wraps the function that sends each request to an agent, for example to log or trace. */
  intercept?(transport: Transport): Transport
}

/** @throws ClientConfigError */
export function resolveOptions(options: WithTokenSource<ConnectOptions>): {
  settings: WithTokenSource<ClientOptions>
  routes: AgentRoute[]
} {
  const env = options.env ?? process.env
  const warn = options.warn ?? (() => {})
  const listed = options.addresses?.filter((each) => each !== '') ?? []
  const texts = listed.length > 0 ? listed : [options.address || env.CONSUL_HTTP_ADDR || '127.0.0.1:8500']
  const agents = texts.map(splitAddress)
  const allHttps = agents.every(({ scheme }) => scheme === 'https') || readBool(env, 'CONSUL_HTTP_SSL', warn) === true
  const files = tlsFiles(options, env)
  const settings = {
    token: tokenOrSource(options, env),
    datacenter: options.datacenter,
    namespace: options.namespace || env.CONSUL_NAMESPACE,
    partition: options.partition || env.CONSUL_PARTITION,
    auth: readAuth(env),
    timeoutMs: options.timeoutMs,
  }
  const routes = agents.map(({ scheme, rest, socket }): AgentRoute => {
    const https = allHttps || scheme === 'https'
    const tls = https ? tlsOptions(files, options.serverName || env.CONSUL_TLS_SERVER_NAME, env, warn) : undefined
    const transport = nodeTransport({ socket, keepAlive: options.keepAlive, tls, env })
    return {
      address: `${https ? 'https' : 'http'}://${socket === undefined ? rest : 'localhost'}`,
      transport: options.intercept?.(transport) ?? transport,
    }
  })
  return { settings, routes }
}

function splitAddress(text: string): { scheme: string; rest: string; socket?: string } {
  const split = text.indexOf('://')
  if (split < 0) return { scheme: 'http', rest: text }
  const scheme = text.slice(0, split)
  const rest = text.slice(split + 3)
  if (scheme === 'http' || scheme === 'https') return { scheme, rest }
  if (scheme === 'unix') return { scheme, rest, socket: rest }
  throw new ClientConfigError(`Unknown protocol scheme: ${scheme}`)
}

function readAuth(env: Environment): { user: string; password: string } | undefined {
  const text = env.CONSUL_HTTP_AUTH
  if (text === undefined || text === '') return undefined
  const colon = text.indexOf(':')
  return colon < 0 ? { user: text, password: '' } : { user: text.slice(0, colon), password: text.slice(colon + 1) }
}

type TlsFiles = ReturnType<typeof tlsFiles>

/** Invalid TLS files are reported even if plain HTTP is used. */
function tlsFiles(options: Omit<ConnectOptions, 'token'>, env: Environment) {
  const files = {
    ca: options.caFile || env.CONSUL_CACERT || '',
    caPath: options.caPath || env.CONSUL_CAPATH || '',
    cert: options.certFile || env.CONSUL_CLIENT_CERT || '',
    key: options.keyFile || env.CONSUL_CLIENT_KEY || '',
  }
  if ((files.cert === '') !== (files.key === '')) {
    throw new ClientConfigError('both client cert and client key must be provided')
  }
  if (files.ca !== '') readText(files.ca, 'Error loading CA File')
  return files
}

function tlsOptions(files: TlsFiles, name = '', env: Environment, warn: (line: string) => void): TlsOptions {
  const { ca, caPath, cert, key } = files
  return {
    ca: ca !== '' ? [readText(ca, 'Error loading CA File')] : caPath !== '' ? readFolder(caPath) : undefined,
    ...(cert !== '' && readKeyPair(cert, key)),
    serverName: name.replace(/:\d*$/, '') || undefined,
    verify: readBool(env, 'CONSUL_HTTP_SSL_VERIFY', warn) !== false,
  }
}

function readBool(env: Environment, name: string, warn: (line: string) => void): boolean | undefined {
  const text = env[name]
  if (text === undefined || text === '') return undefined
  const value = parseGoBool(text)
  if (value === undefined) {
    const reason = `strconv.ParseBool: parsing ${quoteGo(text)}: invalid syntax`
    warn(`${new Date().toISOString()} [WARN]  consul-api: could not parse ${name}: error=${quoteGo(reason)}`)
    return name === 'CONSUL_HTTP_SSL_VERIFY' ? false : undefined
  }
  return value
}
