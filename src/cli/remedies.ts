/** What to do about a failure, by the code of its system error. Printed after the error, whose text stays Consul's. */
import { codeOf } from '../base/errno.ts'

const ADDRESS = 'set -http-addr or CONSUL_HTTP_ADDR to the address of a running agent'
const UNREACHABLE = `the agent's machine cannot be reached. Check the network and the firewall, or ${ADDRESS}`
const UNKNOWN_HOST = `the host name does not resolve. Check its spelling, or ${ADDRESS}`

const CONNECTION_REMEDIES: Readonly<Partial<Record<string, string>>> = {
  ECONNREFUSED: `no agent listens at this address. Start one, such as "consul agent -dev", or ${ADDRESS}`,
  ENOENT: `no agent has created this socket. Start the agent, or ${ADDRESS}`,
  EACCES: `this user may not connect. For a socket file, see unix_sockets in the agent's configuration`,
  ENOTFOUND: UNKNOWN_HOST,
  EAI_AGAIN: UNKNOWN_HOST,
  EHOSTUNREACH: UNREACHABLE,
  ENETUNREACH: UNREACHABLE,
  ETIMEDOUT: UNREACHABLE,
}

/** @param error of a request that received no response */
export function connectionHint(error: unknown): string | undefined {
  const remedy = CONNECTION_REMEDIES[codeOf(error instanceof Error ? error.cause : undefined) ?? '']
  return remedy === undefined ? undefined : `Hint: ${remedy}.`
}

export const SILENT_AGENT_HINT =
  'Hint: the agent does not respond. Its process may be stopped (kill -CONT resumes it), paused or overloaded, or a firewall may drop the packets. Still waiting; press Ctrl+C to cancel.'
