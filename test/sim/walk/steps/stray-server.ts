/**
 * `stray-server SECONDS HOW PAUSE`: s1 loses its disk, and returns after SECONDS with `bootstrap` and no join address,
 * so as a cluster of its own. All client agents then restart with unchanged settings, and must stay with the others.
 * HOW is `stop`, `kill`, or `power-cut`, which also hits the other servers, and after which they boot last, by PAUSE
 * seconds. In the end the operator stops s1, empties its directory, and starts it with the address of a live server.
 */
import { BOUNDS_MS } from '../bounds.ts'
import { joinListOf } from '../configuration.ts'
import { difference } from '../judges/difference.ts'
import { aliveAt } from '../judges/membership.ts'
import { type Ending, emptyDirectory, endAgent, launchAgent, startAgent } from '../lifecycle.ts'
import { Agent } from '../model.ts'
import { keepsQuorum } from '../operator.ts'
import { settle, waitUntil } from '../settling.ts'
import type { Walk } from '../walk.ts'
import { cycleServers } from './outage.ts'
import type { Steps } from './step.ts'

/** A lone server elects itself at once. */
const ELECTION_MS = 1000
const OWN_CLUSTER = { bootstrap: true, bootstrap_expect: undefined, retry_join: [], retry_join_wan: [] }

export const STRAY_SERVER_STEPS: Steps = {
  'stray-server': {
    weight: 4,
    draw(sketch) {
      const applies = !sketch.isPartitioned && sketch.servers.length >= 3 && sketch.running.has('s1')
      return applies ? [sketch.pause(), sketch.pick(['stop', 'kill', 'power-cut']), sketch.pause()] : undefined
    },
    take: loseFirstServer,
  },
}

async function loseFirstServer(walk: Walk, [seconds, how, pause]: string[]): Promise<string | undefined> {
  const { model } = walk
  const first = model.agents[0]!
  if (model.isPartitioned) return 'the network is partitioned'
  await settle(walk)
  if (first.process === undefined) return 's1 does not run'
  if (!(await keepsQuorum(walk, [first]))) return 'the quorum needs it'
  await endAgent(walk, first, 'power-off')
  await waitUntil(walk, walk.now + 1000 * Number(seconds))
  // The model does not have it, so that no feature takes it for one of the cluster's servers.
  const stray = Object.assign(new Agent(first.id, first.address), {
    name: first.name,
    directory: model.unique('stray'),
  })
  stray.process = await launchAgent(walk, stray, OWN_CLUSTER)
  await walk.driver.sleep(ELECTION_MS)
  const leader = await walk.read<string>(stray, '/v1/status/leader')
  if (leader !== '' && leader !== `${stray.address}:8300`) {
    // The leader has reached it before it had a cluster ID, so it is a member again.
    stray.process.kill()
    await stray.process.exited
    emptyDirectory(walk, first)
    first.directory = first.strayDirectory = stray.directory
    await startAgent(walk, first, { joinList: joinListOf(walk, [walk.server!]) })
    return undefined
  }
  await settle(walk)

  await restartClients(walk, how!, Number(pause))
  await waitUntil(walk, walk.now + BOUNDS_MS.start)
  await settle(walk)
  const complaint = difference('the live members at s1', await aliveAt(walk, stray), [
    `${stray.name} at ${stray.address}`,
  ])
  if (complaint !== undefined) walk.fail('stray-server', complaint)

  stray.process.terminate()
  await stray.process.exited
  emptyDirectory(walk, first)
  await startAgent(walk, first, { joinList: joinListOf(walk, [walk.server!]) })
  return undefined
}

async function restartClients(walk: Walk, how: string, seconds: number): Promise<void> {
  // Without join addresses, an agent that has left waits for the operator.
  const clients = walk.model.reachable('client').filter(({ joinList }) => how !== 'stop' || joinList.length > 0)
  const end = (ending: Ending) => Promise.all(clients.map((agent) => endAgent(walk, agent, ending)))
  const start = async () => {
    for (const agent of clients) await startAgent(walk, agent, { joinList: agent.joinList })
  }
  if (how !== 'power-cut') {
    await end(how as Ending)
    await waitUntil(walk, walk.now + 1000 * seconds)
    return start()
  }
  walk.deadlines.outage(1000 * seconds + BOUNDS_MS.election)
  const cut = end('power-off')
  await cycleServers(walk, {
    ending: 'power-off',
    seconds: 0,
    async change() {
      await cut
      await start()
      await walk.driver.sleep(1000 * seconds)
    },
    startOf: ({ joinList }) => ({ joinList }),
  })
}
