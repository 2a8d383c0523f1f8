/**
 * Peers the datacenter twice with a cluster of one server, as acceptor and as dialer. Each step changes a service on
 * both sides, and waits until the change has crossed both peerings in both directions, whatever the disruption.
 */
import type { Agent } from '../datacenter.ts'
import { pick, type Workload } from '../soak.ts'

const SERVICE = 'peered'
/** Both clusters use the same name for a peering: that of the datacenter's role. */
const PEERINGS = ['accepted', 'dialed']

export const workload: Workload = {
  stepsPerSecond: 0.5,
  async prepare({ datacenter }) {
    const peer = await datacenter.startPeer()
    const own = datacenter.clients[0]!
    const write = (agent: Agent, path: string, body: object) =>
      datacenter.until(`${agent.name} accepts ${path}`, () => datacenter.call(agent, 'PUT', path, body))

    for (const PeerName of PEERINGS) {
      const [acceptor, dialer] = PeerName === 'accepted' ? [own, peer] : [peer, own]
      await datacenter.until(`the peering "${PeerName}" is established`, async () => {
        const token = await datacenter.call<{ PeeringToken: string }>(acceptor, 'POST', '/v1/peering/token', {
          PeerName,
        })
        await datacenter.call(dialer, 'POST', '/v1/peering/establish', { PeerName, PeeringToken: token.PeeringToken })
        return true
      })
    }
    const Services = [{ Name: SERVICE, Consumers: PEERINGS.map((Peer) => ({ Peer })) }]
    for (const agent of [own, peer])
      await write(agent, '/v1/config', { Kind: 'exported-services', Name: 'default', Services })

    async function replicate(sequence: number): Promise<void> {
      const sides = [pick(datacenter.clients, sequence), peer]
      const version = String(sequence)
      const Service = { Service: SERVICE, Port: 80, Meta: { version } }
      for (const agent of sides)
        await write(agent, '/v1/catalog/register', { Node: SERVICE, Address: '192.0.2.1', Service })
      for (const agent of sides) {
        for (const name of PEERINGS) {
          await datacenter.until(`${agent.name} imports version ${version} from "${name}"`, async () => {
            const path = `/v1/health/service/${SERVICE}?peer=${name}`
            const found = await datacenter.call<{ Service: typeof Service }[]>(agent, 'GET', path)
            return found.length === 1 && found[0]!.Service.Meta.version === version
          })
        }
      }
    }

    /** Steps run in order, so that none waits for a version that another has replaced. */
    let previous = replicate(0)
    await previous
    return (sequence) => {
      const run = () => replicate(sequence + 1)
      previous = previous.then(run, run)
      return previous
    }
  },
}
