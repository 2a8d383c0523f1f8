/**
 * Soak test: kills, pauses and partitions servers in random order under load, and checks the history after each round.
 * Run it with `npm run soak -- processes`. PROCONSUL_CHAOS_ROUNDS and PROCONSUL_CHAOS_STEPS (faults per round) set the
 * length, and PROCONSUL_CHAOS_KINDS=ours,real,ours mixes in Consul servers. Partitions require root.
 */
import { after, suite, test } from 'node:test'
import { anyLeader, pause, startLoad, untilWritable } from '../../support/chaos.ts'
import { SHORT_TIMEOUTS } from '../../support/elections.ts'
import { makeNamespaces, type Namespaces, namespacesUnavailable } from '../../support/namespaces.ts'
import { type Kind, type Quorum, type QuorumServer, startQuorum } from '../../support/quorum.ts'
import { WITH_WORKERS } from '../../support/quorum-workers.ts'

const ROUNDS = Number(process.env.PROCONSUL_CHAOS_ROUNDS ?? 10)
const STEPS = Number(process.env.PROCONSUL_CHAOS_STEPS ?? 12)
const KINDS = (process.env.PROCONSUL_CHAOS_KINDS ?? 'ours,ours,ours').split(',') as Kind[]
const skipNamespaces = namespacesUnavailable()

type Step = (quorum: Quorum, namespaces: Namespaces | undefined) => Promise<void>

const randomServer = (quorum: Quorum): QuorumServer =>
  quorum.servers[Math.floor(Math.random() * quorum.servers.length)]!
const leaderOrRandom = async (quorum: Quorum) => (Math.random() < 0.6 ? anyLeader(quorum) : randomServer(quorum))
const randomPause = (ms: number) => pause(Math.random() * ms)

const restart: Step = async (quorum) => {
  const server = await leaderOrRandom(quorum)
  await server.kill()
  await randomPause(2500)
  server.start()
}
const restartAll: Step = async (quorum) => {
  await Promise.all(quorum.servers.map((server) => server.kill()))
  for (const server of quorum.servers) {
    await randomPause(300)
    server.start()
  }
}
const stop: Step = async (quorum) => {
  const server = await leaderOrRandom(quorum)
  server.signal('SIGSTOP')
  await randomPause(5000)
  server.signal('SIGCONT')
}
const unplug: Step = async (quorum, namespaces) => {
  const { host } = await leaderOrRandom(quorum)
  namespaces?.unplug(host)
  await randomPause(5000)
  namespaces?.plug(host)
}
const deafen: Step = async (quorum, namespaces) => {
  const from = await leaderOrRandom(quorum)
  const to = quorum.servers.filter((server) => server !== from && Math.random() < 0.7)
  for (const { host } of to) namespaces?.block(from.host, host)
  await randomPause(5000)
  for (const { host } of to) namespaces?.unblock(from.host, host)
}

suite('servers under random faults', { timeout: ROUNDS * (STEPS * 10_000 + 120_000) }, () => {
  let namespaces: Namespaces | undefined
  let quorum: Quorum | undefined
  after(async () => {
    await quorum?.stop()
    namespaces?.remove()
  })

  test(`${ROUNDS} rounds of ${STEPS} faults`, async (context) => {
    if (skipNamespaces === undefined) namespaces = makeNamespaces(3)
    else context.diagnostic(skipNamespaces)
    const steps = [
      restart,
      restart,
      stop,
      stop,
      restartAll,
      ...(namespaces === undefined ? [] : [unplug, unplug, deafen]),
    ]
    const settings = { ...SHORT_TIMEOUTS, autopilot: { cleanup_dead_servers: true } }
    quorum = await startQuorum(KINDS, {
      settings,
      serverConfig: WITH_WORKERS,
      ...(namespaces && { network: namespaces.network, within: namespaces.within }),
    })
    for (let round = 1; round <= ROUNDS; round++) {
      const load = startLoad(quorum, 8, KINDS.includes('real'))
      for (let n = 0; n < STEPS; n++) {
        await randomPause(1500)
        await steps[Math.floor(Math.random() * steps.length)]!(quorum, namespaces)
        if (Math.random() < 0.5) await untilWritable(quorum)
      }
      await untilWritable(quorum)
      const found = await load.verify()
      context.diagnostic(`round ${round}: ${JSON.stringify(found)}`)
    }
  })
})
