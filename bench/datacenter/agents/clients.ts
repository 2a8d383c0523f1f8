/** Prepares what the clients of all agents of a generator process share. */
import { createSecureContext } from 'node:tls'
import { load } from '../../../src/agent/config/build.testing.ts'
import { openTls } from '../../../src/agent/network/tls/tls.ts'
import type { SerfMember } from '../../../src/core/gossip/roster.ts'
import type { ShardSettings } from '../shard-messages.ts'
import { firstShareOf } from './agent.ts'
import type { Client, ClientDeps } from './client.ts'
import { consulClient } from './consul-client.ts'
import { proconsulClient } from './proconsul-client.ts'

export type MakeClient = (deps: ClientDeps, servers: () => SerfMember[]) => Client

/** Neither kind has a CA, so that no time is spent on the server's certificate. */
export async function prepareClients(settings: ShardSettings): Promise<MakeClient> {
  if (settings.agentKind === 'consul') {
    // The key exchange of Consul's Go.
    const secureContext = createSecureContext({ ca: [], ecdhCurve: 'X25519', ...settings.tls })
    const ports = settings.servers.map(({ rpc }) => rpc)
    return (deps) => consulClient({ ...deps, ports, secureContext, firstShare: firstShareOf(settings) })
  }
  const { config } = load({ args: ['-data-dir=/unused'] })
  const options = { ...config.tls.internalRpc.options, ...settings.tls }
  const internalRpc = { ...config.tls.internalRpc, options, verifyOutgoing: true }
  const tls = await openTls({ ...config, tls: { ...config.tls, internalRpc } })
  const common = { config, tls, agents: settings.size.agents, isPatient: settings.agentKind === 'patient' }
  return (deps, servers) => proconsulClient({ ...deps, ...common, servers })
}
