/** SIGHUP on every agent, with changed node metadata and, on the servers, a new certificate. */
import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { connect } from 'node:tls'
import type { Agent, Datacenter } from '../datacenter.ts'
import type { Disruption } from '../soak.ts'

export const disruption: Disruption = {
  async run({ datacenter }, sequence) {
    const reload = String(sequence)
    for (const agent of datacenter.agents) {
      const issued = datacenter.servers.includes(agent) ? await datacenter.issueCertificate(agent) : undefined
      datacenter.configure(agent, { node_meta: { reload } }, 'meta.json')
      agent.daemon.signal('SIGHUP')
      await datacenter.until(`${agent.name} has reloaded`, async () => {
        const { Meta } = await datacenter.call<{ Meta: Record<string, string> }>(agent, 'GET', '/v1/agent/self')
        return Meta.reload === reload
      })
      if (issued === undefined) continue
      await datacenter.until(`${agent.name} presents its new certificate`, async () => {
        return (await presentedSerial(datacenter, agent)) === new X509Certificate(issued).serialNumber
      })
    }
  },
}

async function presentedSerial({ ports, caBundleFile }: Datacenter, { host }: Agent): Promise<string> {
  const socket = connect({ host, port: ports.http, ca: readFileSync(caBundleFile) })
  await once(socket, 'secureConnect')
  const { serialNumber } = socket.getPeerX509Certificate()!
  socket.end().resume()
  return serialNumber
}
