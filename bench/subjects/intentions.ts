/**
 * Compares Proconsul with Consul 1.16.4 on intention matching and config entry writes, in a mesh with many L7
 * intentions. Both run at once and take turns, so that other load on the machine affects them equally.
 *
 *   npm run bench -- intentions --consul PATH [--intentions 5000] [--rounds 5]
 */
import { Agent, request } from 'node:http'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { parseArgs } from 'node:util'
import { median } from '../load.ts'
import { findConsul, type StartedAgent, startAgent } from '../targets.ts'

const { values } = parseArgs({
  options: {
    consul: { type: 'string' },
    intentions: { type: 'string', default: '5000' },
    rounds: { type: 'string', default: '5' },
  },
})
const COUNT = Number(values.intentions)
const keepAlive = new Agent({ keepAlive: true })

type Request = [method: string, path: string, body?: object]

/** Writes differ each time: an entry that changes nothing is not applied. */
const CASES: { name: string; repeats: number; request(n: number): Request }[] = [
  {
    name: 'match by destination',
    repeats: 200,
    request: (n) => ['GET', `connect/intentions/match?by=destination&name=s${n % COUNT}`],
  },
  {
    name: 'match by source',
    repeats: 200,
    request: (n) => ['GET', `connect/intentions/match?by=source&name=s${n % COUNT}`],
  },
  {
    name: 'check',
    repeats: 200,
    request: (n) => ['GET', `connect/intentions/check?source=s0&destination=s${n % COUNT}`],
  },
  {
    name: 'service-defaults write',
    repeats: 5,
    request: (n) => write({ Kind: 'service-defaults', Name: 's1', Protocol: 'http' }, n),
  },
  { name: 'service-resolver write', repeats: 5, request: (n) => write({ Kind: 'service-resolver', Name: 's1' }, n) },
]

function write(entry: object, n: number): Request {
  return ['PUT', 'config', { ...entry, Meta: { revision: String(n) } }]
}

/** @returns the latency in milliseconds */
function send({ name, http }: StartedAgent, [method, path, body]: Request): Promise<number> {
  const startedAt = performance.now()
  return new Promise((resolve, reject) => {
    const call = request(`${http}/v1/${path}`, { method, agent: keepAlive }, async (response) => {
      const received = await text(response)
      if (response.statusCode === 200) resolve(performance.now() - startedAt)
      else reject(new Error(`${name}: ${method} ${path}: ${response.statusCode} ${received}`))
    })
    call.on('error', reject).end(body && JSON.stringify(body))
  })
}

/** One destination for each intention. */
async function fill(agent: StartedAgent): Promise<void> {
  await send(agent, write({ Kind: 'proxy-defaults', Name: 'global', Config: { protocol: 'http' } }, 0))
  const Permissions = [{ Action: 'allow', HTTP: { PathPrefix: '/' } }]
  for (let i = 0; i < COUNT; i++) {
    const Sources = [{ Name: `s${(i + 1) % COUNT}`, Permissions }]
    await send(agent, write({ Kind: 'service-intentions', Name: `s${i}`, Sources }, 0))
  }
}

const agents: StartedAgent[] = []
try {
  const consul = findConsul(values.consul)
  agents.push(await startAgent('consul', consul, ['-node=bench', '-dev', '-grpc-tls-port=-1']))
  agents.push(await startAgent('proconsul', join(import.meta.dirname, '../../bin/consul'), ['-node=bench', '-dev']))
  await Promise.all(agents.map(fill))
  console.log(`${COUNT} L7 intentions; median latency over ${values.rounds} rounds`)
  console.log(`${''.padEnd(24)}    Consul  Proconsul  Consul / Proconsul`)
  let n = 0
  for (const { name, repeats, request } of CASES) {
    const latencies = agents.map((): number[] => [])
    for (let round = 0; round < Number(values.rounds); round++) {
      for (const [at, agent] of agents.entries()) {
        for (let i = 0; i < repeats; i++) latencies[at]!.push(await send(agent, request(++n)))
      }
    }
    const [theirs, ours] = latencies.map(median) as [number, number]
    const ms = (value: number) => `${value.toFixed(2)} ms`.padStart(10)
    console.log(`${name.padEnd(24)}${ms(theirs)} ${ms(ours)}  ${(theirs / ours).toFixed(1)}`)
  }
} finally {
  keepAlive.destroy()
  await Promise.all(agents.map((agent) => agent.stop()))
}
