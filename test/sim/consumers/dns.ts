/** A resolver that keeps looking up the service, with the agent's default token. */
import dnsPacket from 'dns-packet'
import { keyOf } from '../agents/network.ts'
import type { Consumer } from './consumer.ts'
import { itemsIn } from './history.ts'
import { POLL_MS } from './http.ts'

const SERVFAIL = 2

export async function dnsLookups(consumer: Consumer): Promise<void> {
  const { network } = consumer.cluster
  const host = consumer.spec.at.ip
  const local = { host, port: network.freePort() }
  let id = 0
  network.udpPorts.set(keyOf(local), (bytes) => {
    const { id: answered, flags = 0, answers } = dnsPacket.decode(Buffer.from(bytes))
    if (answered === id && (flags & 15) !== SERVFAIL) consumer.see(itemsIn(JSON.stringify(answers)))
    else if (answered === id && consumer.spec.token.changes > 0) consumer.see('denied')
  })
  for (;;) {
    const query = dnsPacket.encode({ type: 'query', id: ++id, questions: [{ type: 'A', name: 'web.service.consul' }] })
    network.sendPacket(local, { host, port: 8600 }, query)
    await consumer.cluster.sleep(POLL_MS)
  }
}
