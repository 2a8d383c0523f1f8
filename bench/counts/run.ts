/** Counts the calls, promises and heap allocation of single requests in real processes (see ../README.md). */
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { type IncomingMessage, request } from 'node:http'
import { join, resolve } from 'node:path'
import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs } from 'node:util'
import type { Disposables } from '../../src/base/disposables.ts'
import { type CountsByOperation, printTotals } from '../../test/sim/counts/budgets.ts'
import { type Counts, weightedSum } from '../../test/sim/counts/meter.ts'
import { APPLICATION_RULES, prepareOperations, type Target } from '../../test/sim/counts/operations.ts'
import { queryDns } from '../../test/support/dns-client.ts'
import { CACHE } from '../load.ts'
import type { Agent } from '../table/agents.ts'
import { withHook } from '../table/profile.ts'
import { scoped } from '../table/scoped.ts'
import { stageCheckout } from '../table/stage.ts'
import { makeSecurity, startClient, startServers } from '../table/topologies.ts'

const USAGE = 'Usage: npm run bench -- counts [FOLDER OF ANOTHER VERSION]'
const SETTLE_MS = 15_000
const IDLE_MS = 20_000
/** More runs than in the simulation, since the idle work that is subtracted varies. */
const REPEATS_FACTOR = 6

function targetOf({ ports }: Agent, token: string): Target {
  return {
    async http(method, path, content) {
      const sent = request({ host: '127.0.0.1', port: ports.http, method, path, headers: { 'X-Consul-Token': token } })
      const [response] = (await once(sent.end(content), 'response')) as [IncomingMessage]
      const body = await text(response)
      if (response.statusCode !== 200) throw new Error(`${method} ${path}: ${response.statusCode} ${body}`)
      return { body, index: String(response.headers['x-consul-index']) }
    },
    lookUp: async (name) => (await queryDns(ports.dns, name)).answers?.length ?? 0,
  }
}

async function startCluster(disposables: Disposables, command: string) {
  const product = { name: 'Proconsul', command, config: [], serverConfig: [], profiled: true }
  const security = await makeSecurity(disposables)
  const settings = { ...security.server, performance: { raft_multiplier: 3 } }
  const servers = await startServers(disposables, product, settings, security.managementToken)
  const [leader, follower] = servers as [Agent, Agent]
  const token = randomUUID()
  await security.createTokens(leader)
  await leader.api('PUT', '/v1/acl/policy', { Name: 'counted', Rules: APPLICATION_RULES })
  await leader.api('PUT', '/v1/acl/token', { SecretID: token, Policies: [{ Name: 'counted' }] })
  const client = await startClient(disposables, product, leader, 'client', security.client, security.managementToken)
  return { agents: [...servers, client], follower: targetOf(follower, token), client: targetOf(client, token) }
}

/** @param agents the leader first. @returns the sum over the agents */
async function count(agents: Agent[], work: () => Promise<void>): Promise<{ counts: Counts; seconds: number }> {
  const take = async ({ child }: Agent): Promise<[Counts, number]> => {
    child.send('take')
    return [(await once(child, 'message'))[0], 1]
  }
  await Promise.all(agents.map(take))
  const startedAt = performance.now()
  await work()
  const seconds = (performance.now() - startedAt) / 1000
  const counts = weightedSum(...(await Promise.all(agents.map(take))))
  const { Stats } = await agents[0]!.api<{ Stats: { raft: { state: string } } }>('GET', '/v1/agent/self')
  if (Stats.raft.state !== 'Leader') throw new Error('the leader has changed, which distorts the counts: run again')
  return { counts, seconds }
}

async function measure(disposables: Disposables, command: string): Promise<CountsByOperation> {
  const hooked = withHook(command, join(import.meta.dirname, 'hook.ts'), 'counted')
  disposables.defer(() => rmSync(hooked))
  const { agents, ...targets } = await startCluster(disposables, hooked)
  const operations = await prepareOperations(targets)
  await sleep(SETTLE_MS)
  const rest = await count(agents, () => sleep(IDLE_MS))
  const idle = weightedSum([rest.counts, 1 / rest.seconds])
  const results: CountsByOperation = { idle }
  for (const [name, { repeats, run }] of Object.entries(operations)) {
    let serial = 0
    const repeat = async (times: number) => {
      for (let i = 0; i < times; i++) await run(++serial)
    }
    await repeat(repeats)
    const runs = repeats * REPEATS_FACTOR
    const { counts, seconds } = await count(agents, () => repeat(runs))
    results[name] = weightedSum([counts, 1 / runs], [idle, -seconds / runs])
  }
  return results
}

const { values, positionals } = parseArgs({ options: { help: { type: 'boolean' } }, allowPositionals: true })
if (values.help) console.log(USAGE)
else {
  const file = join(CACHE, 'results/counts.json')
  mkdirSync(join(CACHE, 'results'), { recursive: true })
  const command = positionals[0] === undefined ? await stageCheckout() : resolve(positionals[0], 'bin/consul')
  const results = await scoped((disposables) => measure(disposables, command))
  printTotals(results)
  writeFileSync(file, JSON.stringify(results, undefined, 2))
  console.log(`The calls of each function are in ${file}`)
}
