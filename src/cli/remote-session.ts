/**
 * Creates sessions in another datacenter than the agent's. A session belongs to a node of its own datacenter's catalog,
 * where the agent's node is not listed. So it is created on one of the servers there, without that node's health checks:
 * they say nothing about the holder, whose renewals alone keep the session alive.
 */
import type { Sessions } from '../api/endpoints/session.ts'
import type { Consul } from '../api/index.ts'
import { errorOfResponse } from './response-error.ts'

const READ = { timeoutMs: 10_000 }

/** Its message is advice, and its cause the agent's error. */
export class NoRemoteSession extends Error {}

const adviceFor = (datacenter: string): string =>
  `Hint: a lock in ${datacenter} uses a session on one of its servers. It needs a global token with service:read on "consul", and node:read and session:write on those servers.`

/** Whether a session was refused because of its node. */
function lacksNode(error: unknown): boolean {
  const { code, kind } = errorOfResponse(error) ?? {}
  return code === 'permission-denied' || kind === 'missing-node'
}

/** Needs no token. The nearest datacenter is the agent's own. */
export async function isRemote({ catalog }: Consul, datacenter: string): Promise<boolean> {
  const [own] = await catalog.datacenters(READ)
  return own !== datacenter.toLowerCase()
}

/** Without a server that the token may use, it tries the name of the agent's node, which may be registered there. */
export function remoteSessions({ session, health }: Consul, datacenter: string): Sessions {
  return {
    ...session,
    async create(request, options) {
      const { value: servers } = await health.service('consul', { ...READ, signal: options?.signal, passing: true })
      for (const { Node } of servers) {
        try {
          return await session.create({ ...request, Node: Node.Node, NodeChecks: [] }, options)
        } catch (error) {
          if (!lacksNode(error)) throw error
        }
      }
      return session.create(request, options).catch((error: unknown) => {
        if (!lacksNode(error)) throw error
        throw new NoRemoteSession(adviceFor(datacenter), { cause: error })
      })
    },
  }
}
