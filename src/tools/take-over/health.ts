/** Says whether the agent of this machine does its work, in the same way for Consul and for Proconsul. */
import type { RuntimeConfig } from '../../agent/config/runtime.ts'
import type { Consul } from '../../api/index.ts'
import { joinHostPort, socketPath } from '../../base/net/host-port.ts'
import type { Millis } from '../../base/text/units.ts'
import { ownApi } from '../../cli/agent/own-api.ts'
import { agentClient } from '../../cli/client.ts'
import { readKeyPair } from '../../client/credentials.ts'
import { ANY_IPV4, isWildcard } from '../../host/net/wildcard.ts'
import type { User } from '../../host/process/accounts.ts'
import type { Invocation } from './facts.ts'
import { loadAgentConfig } from './launch.ts'
import { Servers } from './servers.ts'
import type { Session } from './session.ts'

const HTTP_TIMEOUT_MS: Millis = 3_000

export interface Health {
  /** Undefined on a client agent. */
  servers: Servers | undefined
  /** @returns why the agent is not healthy; rejects if it cannot be asked */
  problem(): Promise<string | undefined>
  close(): void
}

export async function openHealth(session: Session, config: RuntimeConfig): Promise<Health> {
  if (config.server) {
    const servers = await Servers.open(session.host, config, session.token)
    return { servers, problem: () => servers.problem(), close: () => servers.close() }
  }
  return {
    servers: undefined,
    async problem() {
      // The agent forwards this to a server, and it needs no token.
      const leader = await apiOf(session, config).status.leader({ signal: AbortSignal.timeout(HTTP_TIMEOUT_MS) })
      return leader === '' ? 'the cluster has no leader' : undefined
    },
    close() {},
  }
}

/** A unit may write the configuration as it starts, so that is loaded when the agent is first asked. */
export function healthOnceStarted(
  session: Session,
  launch: Invocation,
  user: User,
): { get(): Promise<Health>; close(): void } {
  let health: Health | undefined
  return {
    async get() {
      health ??= await openHealth(session, await loadAgentConfig(launch, user, session.host))
      return health
    },
    close: () => health?.close(),
  }
}

/** The environment may name another agent, so only a flag takes precedence over the configured address. */
export function apiOf({ io, http }: Session, config: RuntimeConfig, token?: string): Consul {
  if (http['http-addr'] !== undefined) return agentClient(http, io, {})
  const scheme = config.ports.http >= 0 ? 'http' : 'https'
  const [address] = config.addresses[scheme]
  if (address === undefined || config.ports[scheme] < 0) throw new Error('it has no HTTP API')
  const reachable = isWildcard(address) ? (address === ANY_IPV4 ? '127.0.0.1' : '::1') : address
  const isSocket = socketPath(address) !== undefined
  const url = isSocket ? address : `${scheme}://${joinHostPort(reachable, config.ports[scheme])}`
  const certFile = http['client-cert'] || io.env.CONSUL_CLIENT_CERT
  const keyFile = http['client-key'] || io.env.CONSUL_CLIENT_KEY
  const options = certFile && keyFile ? readKeyPair(certFile, keyFile) : config.tls.https.options
  return ownApi(url, { ports: config.ports, tls: { https: { options } } }, token).consul
}
