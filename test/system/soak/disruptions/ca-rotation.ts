/** A new mesh root, after which the client agents and the sidecars renew their certificates. */
import { generateKeyPairSync } from 'node:crypto'
import type { Disruption } from '../soak.ts'

interface Roots {
  ActiveRootID: string
  Roots: { RootCert: string }[]
}

export const disruption: Disruption = {
  async run({ datacenter }) {
    const server = datacenter.servers[0]!
    const roots = (agent = server) => datacenter.call<Roots>(agent, 'GET', '/v1/agent/connect/ca/roots')
    const before = await roots()
    const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' })
    const Config = { PrivateKey: privateKey.export({ type: 'sec1', format: 'pem' }) }
    await datacenter.call(server, 'PUT', '/v1/connect/ca/configuration', { Provider: 'consul', Config })
    for (const agent of datacenter.agents) {
      await datacenter.until(`${agent.name} has the new root`, async () => {
        const { ActiveRootID, Roots } = await roots(agent)
        datacenter.trust(Roots.map(({ RootCert }) => RootCert))
        return ActiveRootID !== before.ActiveRootID
      })
    }
  },
}
