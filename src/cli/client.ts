/** Creates the API client from a command's flags and environment. Used by every command that talks to an agent. */
import type { Consul } from '../api/index.ts'
import { messageOf } from '../base/message-of.ts'
import { type ConnectOptions, connect } from '../client/index.ts'
import { fail, type Io } from './command.ts'
import type { HttpFlagValues } from './http-flags.ts'
import { makeObserver } from './observer.ts'

interface AgentOptions extends Pick<ConnectOptions, 'keepAlive' | 'intercept'> {
  /** The command only searches the lists that it reads, so ACL filtering matters only if it fails. */
  looksUp?: boolean
  /** No filtered result can explain a failure of the command. */
  ignoresFiltering?: boolean
  /** The command shows only this service, so it does not matter if ACLs hide others. */
  onlyService?: string | undefined
}

/** What a command can say about results that ACLs have filtered. */
export interface Filtering {
  /** For a command that runs for a long time. Any other gets the warning when it ends. */
  warn(): Promise<void>
  /** For an empty result. @returns true after printing an error: the token may not read it, and the command must fail */
  isHidden(): Promise<boolean>
}

type Action = (consul: Consul, filtering: Filtering) => Promise<number>

/**
 * Runs `action` with an API client. On failure, prints the error to stderr and returns exit code 1. Warns if ACLs
 * have filtered a result, unless the command has succeeded in a write.
 * @param errorPrefix prefix for errors of `action`; "" for none
 * @param connectErrorPrefix prefix for errors in creating the client
 */
export async function withAgent(
  io: Io,
  flags: HttpFlagValues,
  errorPrefix: string,
  action: Action,
  connectErrorPrefix = 'Error connecting to Consul agent',
  options: AgentOptions = {},
): Promise<number> {
  const { keepAlive, intercept = (transport) => transport, looksUp, ignoresFiltering, onlyService } = options
  const observer = makeObserver(io)
  let consul: Consul
  try {
    consul = agentClient(flags, io, { keepAlive, intercept: (transport) => intercept(observer.intercept(transport)) })
  } catch (error) {
    return fail(io, `${connectErrorPrefix}: ${messageOf(error)}`)
  }
  const filtering: Filtering = {
    warn: () => observer.reportFiltered(consul, onlyService),
    isHidden: () => observer.reportHidden(consul, onlyService),
  }
  let code = 1
  try {
    code = await action(consul, filtering)
  } catch (error) {
    const reason = isShapeError(error) ? UNEXPECTED_RESPONSE : messageOf(error)
    io.err(errorPrefix === '' ? reason : `${errorPrefix}: ${reason}`)
  }
  if (code !== 0) observer.reportFailure()
  const mayLackResults = code !== 0 || !(looksUp || observer.hasWritten())
  if (mayLackResults && !ignoresFiltering) await filtering.warn()
  return code
}

/** Returns a `withAgent` for commands that have their own prefix for errors in creating the client. */
export function withConnectError(connectErrorPrefix: string) {
  return (io: Io, flags: HttpFlagValues, errorPrefix: string, action: Action) =>
    withAgent(io, flags, errorPrefix, action, connectErrorPrefix)
}

/** `withAgent` for a command that `looksUp`. */
export function withLookups(
  io: Io,
  flags: HttpFlagValues,
  errorPrefix: string,
  action: (consul: Consul) => Promise<number>,
): Promise<number> {
  return withAgent(io, flags, errorPrefix, action, undefined, { looksUp: true })
}

const UNEXPECTED_RESPONSE =
  'the response has an unexpected format: check that the address is that of a Consul agent, and if so, report this as a bug'

/**
 * The client does not validate responses, so a wrong shape shows as a TypeError of the engine. Node's own have a code.
 */
const isShapeError = (error: unknown) => error instanceof TypeError && !('code' in error)

/** @throws ClientConfigError */
export function agentClient(flags: HttpFlagValues, io: Io, options: ConnectOptions): Consul {
  return connect({ ...options, ...connectOptions(flags, io) })
}

export function connectOptions(flags: HttpFlagValues, io: Io): ConnectOptions {
  return {
    address: flags['http-addr'],
    token: flags.token,
    tokenFile: flags['token-file'],
    datacenter: flags.datacenter,
    namespace: flags.namespace,
    partition: flags.partition,
    caFile: flags['ca-file'],
    caPath: flags['ca-path'],
    certFile: flags['client-cert'],
    keyFile: flags['client-key'],
    serverName: flags['tls-server-name'],
    // As with Consul, a command waits until it is interrupted.
    timeoutMs: 0,
    env: io.env,
    warn: (line) => io.err(line),
  }
}
