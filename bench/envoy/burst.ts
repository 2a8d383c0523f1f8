/**
 * The longest main-thread pause of each agent while all sidecars connect at once. Proconsul only.
 * Usage: `node --conditions=proconsul-source bench/envoy/burst.ts [--sidecars 1000] [--on-client]`
 */
import { once } from 'node:events'
import { parseArgs } from 'node:util'
import { clockMs } from '../datacenter/clock.ts'
import type { Pause, ProbeCommand, ProbeReply } from '../datacenter/probe-hook.ts'
import { checkoutProduct } from '../datacenter/products.ts'
import type { Agent } from '../table/agents.ts'
import { positiveInteger } from '../table/options.ts'
import { treeCpuMs } from '../table/processes.ts'
import { scoped } from '../table/scoped.ts'
import { Mesh } from './mesh.ts'

const { values } = parseArgs({
  options: { sidecars: { type: 'string', default: '1000' }, 'on-client': { type: 'boolean', default: false } },
})

async function probe({ child }: Agent, command: ProbeCommand): Promise<Pause> {
  child.send(command)
  return ((await once(child, 'message'))[0] as ProbeReply).pause
}

await scoped(async (disposables) => {
  const mesh = await Mesh.start(disposables, await checkoutProduct([]), !values['on-client'])
  await mesh.prepareSidecars(positiveInteger('sidecars', values.sidecars))
  await mesh.registerSidecars()
  const agents = [mesh.server, mesh.client]
  for (const agent of agents) await probe(agent, { kind: 'start', profiles: false })
  const [startedAtMs, cpuMsBefore] = [clockMs(), agents.map(({ pid }) => treeCpuMs(pid))]
  await mesh.connect()
  console.log(`${mesh.proxies.length} sidecars configured in ${((clockMs() - startedAtMs) / 1000).toFixed(1)} s`)
  for (const [n, agent] of agents.entries()) {
    const { cpuMs, fromMs, toMs } = await probe(agent, { kind: 'stop' })
    const cpuSeconds = (treeCpuMs(agent.pid) - cpuMsBefore[n]!) / 1000
    const when = `${(fromMs / 1000).toFixed(3)} to ${(toMs / 1000).toFixed(3)} s on the monotonic clock`
    console.log(`${agent.role}: ${cpuSeconds.toFixed(1)} s of CPU time; longest pause ${cpuMs.toFixed(0)} ms, ${when}`)
  }
})
