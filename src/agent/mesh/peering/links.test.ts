/** A dialing leader's links, in virtual time, with a dialer that connects to nothing. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { makeLog } from '../../../base/logging/log.ts'
import { nodeHost } from '../../../host/node.ts'
import type { Command } from '../../../model/command.ts'
import { NO_SECRETS } from '../../../model/peering/peering.ts'
import { PeerCluster } from '../../../sim/peering/cluster.ts'
import { peeringRow, uuidOf, writePeering } from '../../../sim/peering/commands.ts'
import { World } from '../../../sim/world.ts'
import { loadConfig } from '../../config/build.ts'
import { openLinks } from './links.ts'

const PEERING = { ...peeringRow('east', uuidOf(1), ['127.0.0.1:1']), PeerCAPems: ['pem'], PeerServerName: 'peer' }

function establish(ActiveStreamSecret: string, address: string): Command {
  const SecretsRequest = { ...NO_SECRETS, PeerID: PEERING.ID, Establish: { ActiveStreamSecret } }
  return { type: 'PeeringWrite', body: { Peering: { ...PEERING, PeerServerAddresses: [address] }, SecretsRequest } }
}

test('a peering is not dialed while it is established again, and afterwards as it is stored', async (t) => {
  const world = new World()
  const cluster = new PeerCluster(world)
  const log = makeLog(
    'agent',
    () => {},
    () => 'error',
  )
  const dialed = new Set<number>()
  const links = openLinks({
    log,
    store: cluster.store,
    keepsPorts: () => true,
    isMixed: () => false,
    nameOf: () => '',
    config: loadConfig({ args: ['-dev'], hostname: 'host', interfaces: [] }).config,
    host: {
      ...nodeHost(log),
      ...cluster.host,
      dial(to) {
        dialed.add(to.port)
        return Promise.reject(new Error('refused'))
      },
    },
    replica: { ...cluster.replica, role: () => assert.fail('nothing dials this cluster') },
    serialize: (run) => run(),
  })
  async function portsDialed(): Promise<number[]> {
    dialed.clear()
    await world.run(world.now + 5_000)
    return [...dialed]
  }
  cluster.write(establish(uuidOf(2), '127.0.0.1:1'))
  links.start()
  t.after(links.stop)
  assert.deepEqual(await portsDialed(), [1])

  const failed = links.withoutStream(PEERING.ID, async () => {
    // An update that the stream had proposed does not bring it back.
    cluster.write(writePeering(PEERING))
    assert.deepEqual(await portsDialed(), [])
    throw new Error('not committed')
  })
  await assert.rejects(failed, /not committed/)
  assert.deepEqual(await portsDialed(), [1])

  await links.withoutStream(PEERING.ID, async () => void cluster.write(establish(uuidOf(3), '127.0.0.1:2')))
  assert.deepEqual(await portsDialed(), [2])
})
