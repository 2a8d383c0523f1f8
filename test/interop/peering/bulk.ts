/** More data than the flow control windows of a stream hold: what deadlocks two Consul leaders if it goes both ways. */
import type { PeerCluster, PeeringLab } from '../../support/peering.ts'

const SERVICES = 300
const PER_TXN = 50
const Node = 'bulk'

export async function registerBulk(cluster: PeerCluster): Promise<void> {
  const Meta = Object.fromEntries(Array.from({ length: 8 }, (_, n) => [`k${n}`, 'x'.repeat(500)]))
  await cluster.must('PUT', '/v1/catalog/register', { Node, Address: '127.0.0.1' })
  for (let from = 0; from < SERVICES; from += PER_TXN) {
    const names = Array.from({ length: PER_TXN }, (_, n) => `bulk-${from + n}`)
    const operations = names.map((ID) => ({ Service: { Verb: 'set', Node, Service: { ID, Service: ID, Meta } } }))
    await cluster.must('PUT', '/v1/txn', operations)
  }
}

export function untilBulkImported(lab: PeeringLab, at: PeerCluster, from: PeerCluster): Promise<void> {
  return lab.until(`${at.name} imports ${SERVICES} services`, async () => {
    const { Services } = await at.must<{ Services: unknown[] }>('GET', `/v1/internal/ui/node/${Node}?peer=${from.name}`)
    return Services.length === SERVICES
  })
}
