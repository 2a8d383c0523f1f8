/** Creates the API client from a command's flags and environment. Used by every command that talks to an agent. */
import type { Consul } from '../api/index.ts'
import { messageOf } from '../base/message-of.ts'
import { type ConnectOptions, connect } from '../client/index.ts'
import type { Io } from './command.ts'
import type { HttpFlagValues } from './http-flags.ts'

/**
 * Runs `action` with an API client. On failure, prints the error to stderr and returns exit code 1.
 * @param errorPrefix prefix for errors of `action`; "" for none
 * @param connectErrorPrefix prefix for errors in creating the client
 */
export async function withAgent(
  io: Io,
  flags: HttpFlagValues,
  errorPrefix: string,
  action: (consul: Consul) => Promise<number>,
  connectErrorPrefix = 'Error connecting to Consul agent',
  options: Pick<ConnectOptions, 'keepAlive'> = {},
): Promise<number> {
  let consul: Consul
  try {
    consul = agentClient(flags, io, options)
  } catch (error) {
    io.err(`${connectErrorPrefix}: ${messageOf(error)}`)
    return 1
  }
  try {
    return await action(consul)
  } catch (error) {
    const reason = isShapeError(error) ? UNEXPECTED_RESPONSE : messageOf(error)
    io.err(errorPrefix === '' ? reason : `${errorPrefix}: ${reason}`)
    return 1
  }
}

const UNEXPECTED_RESPONSE =
  'the response has an unexpected format: check that the address is that of a Consul agent, and if so, report this as a bug'

/** The client does not validate responses, so a wrong shape shows as a TypeError of the engine. Node's own have a code. */
const isShapeError = (error: unknown) => error instanceof TypeError && !('code' in error)

/** @throws ClientConfigError */
function agentClient(flags: HttpFlagValues, io: Io, options: ConnectOptions): Consul {
  return connect({
    ...options,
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
  })
}
