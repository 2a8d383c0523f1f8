/**
 * Runs three servers under load in separate network namespaces, and cuts the links between them in one or both
 * directions. The clients' history must be linearizable. An isolated server is unreachable for clients too.
 */
import { after, suite, test } from 'node:test'
import { anyAcceptsWrite, anyLeader, type Load, pause, startLoad, untilWritable } from '../../support/chaos.ts'
import { SHORT_TIMEOUTS } from '../../support/elections.ts'
import { makeNamespaces, type Namespaces, namespacesUnavailable } from '../../support/namespaces.ts'
import { type Quorum, startQuorum } from '../../support/quorum.ts'
import { untilWorkersRead, WITH_WORKERS } from '../../support/quorum-workers.ts'

suite('three servers under network partitions', { timeout: 400_000, skip: namespacesUnavailable() ?? false }, () => {
  let namespaces: Namespaces | undefined
  let quorum: Quorum | undefined
  let load: Load | undefined
  after(async () => {
    await load?.stop()
    await quorum?.stop()
    namespaces?.remove()
  })

  test('stay available with a quorum, and converge afterwards', async (context) => {
    namespaces = makeNamespaces(3)
    quorum = await startQuorum(['ours', 'ours', 'ours'], {
      network: namespaces.network,
      within: namespaces.within,
      settings: SHORT_TIMEOUTS,
      serverConfig: WITH_WORKERS,
    })
    load = startLoad(quorum, 12)
    await untilWorkersRead(quorum)
    await load.waitForProgress()

    // Isolate the leader from its peers and the clients.
    const isolated = await anyLeader(quorum)
    namespaces.unplug(isolated.host)
    await untilWritable(quorum)
    await load.waitForProgress()
    namespaces.plug(isolated.host)
    await load.waitForProgress()
    await pause(500)

    // One-way partition: the leader receives everything, but its packets to its peers are dropped.
    const mute = await anyLeader(quorum)
    const peers = quorum.servers.filter((server) => server !== mute)
    for (const { host } of peers) namespaces.block(mute.host, host)
    await quorum.until('another leads', () => anyAcceptsWrite(peers, 'other'))
    await load.waitForProgress()
    for (const { host } of peers) namespaces.unblock(mute.host, host)
    await load.waitForProgress()
    await pause(500)

    // Two servers cannot reach each other, but the third can reach both.
    const bridge = await anyLeader(quorum)
    const [a, b] = quorum.servers.filter((server) => server !== bridge)
    namespaces.block(a!.host, b!.host)
    namespaces.block(b!.host, a!.host)
    await bridge.kill()
    bridge.start()
    await pause(2500)
    namespaces.unblock(a!.host, b!.host)
    namespaces.unblock(b!.host, a!.host)
    await untilWritable(quorum)
    await load.waitForProgress()

    const { operations, unknown, acknowledged } = await load.verify()
    context.diagnostic(`${operations} operations, ${unknown} with unknown outcome; ${acknowledged} keys acknowledged`)
  })
})
