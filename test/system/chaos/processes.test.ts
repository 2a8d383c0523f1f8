/**
 * Kills, pauses, deposes and restarts three server processes under load, which also goes through their read workers
 * and a client agent. The clients' history must be linearizable.
 */
import { after, suite, test } from 'node:test'
import { anyLeader, type Load, pause, startLoad, transferLeadership, untilWritable } from '../../support/chaos.ts'
import { SHORT_TIMEOUTS } from '../../support/elections.ts'
import { type Quorum, startQuorum } from '../../support/quorum.ts'
import { untilWorkersRead, WITH_WORKERS } from '../../support/quorum-workers.ts'

const TRANSFERS = 3

suite('three servers that are killed and paused', { timeout: 400_000 }, () => {
  let quorum: Quorum
  let load: Load | undefined
  after(async () => {
    await load?.stop()
    await quorum?.stop()
  })

  test('lose no acknowledged write and stay linearizable', async (context) => {
    quorum = await startQuorum(['ours', 'ours', 'ours'], { settings: SHORT_TIMEOUTS, serverConfig: WITH_WORKERS })
    await quorum.startClient()
    load = startLoad(quorum, 5)
    await untilWorkersRead(quorum)
    await load.waitForProgress()

    for (let transfer = 0; transfer < TRANSFERS; transfer++) {
      await transferLeadership(quorum)
      await load.waitForProgress()
    }

    const killed = await anyLeader(quorum)
    await killed.kill()
    await untilWritable(quorum)
    killed.start()
    await load.waitForProgress()

    await untilWorkersRead(quorum)
    // A paused leader resumes without knowing that another was elected.
    const stopped = await anyLeader(quorum)
    stopped.signal('SIGSTOP')
    await untilWritable(quorum)
    await load.waitForProgress()
    stopped.signal('SIGCONT')
    await load.waitForProgress()
    await pause(500)

    const follower = quorum.servers.find((server) => server !== stopped)!
    follower.signal('SIGSTOP')
    await pause(1200)
    follower.signal('SIGCONT')
    await untilWritable(quorum)

    await Promise.all(quorum.servers.map((server) => server.kill()))
    for (const server of quorum.servers) server.start()
    await untilWritable(quorum)
    await untilWorkersRead(quorum)
    await load.waitForProgress()

    const { operations, unknown, acknowledged } = await load.verify()
    context.diagnostic(`${operations} operations, ${unknown} with unknown outcome; ${acknowledged} keys acknowledged`)
  })
})
