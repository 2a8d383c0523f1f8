/**
 * `npm run bench -- history`: what the history costs a registration, and how long a query of one service takes
 * among a million events. `BENCH_EVENTS` sets another number of events.
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { connect } from '../../src/api/index.ts'
import { CACHE, median, requireTool, wrk } from '../load.ts'
import { cpuMs, startAgent, type Target } from '../targets.ts'

const EVENTS = Number(process.env.BENCH_EVENTS ?? 1_000_000)
const SERVICES = 1000
const TXN_OPS = 100

/** Each request registers a new instance with a check, and so makes an event. */
const REGISTER_SCRIPT = `local n = 0
local run = os.time()
request = function()
  n = n + 1
  local id = "web-" .. run .. "-" .. n
  return wrk.format("PUT", "/v1/catalog/register", nil, string.format(
    '{"Node":"node-%d","Address":"10.0.0.1","Service":{"Service":"web-%d","ID":"%s","Port":80},' ..
    '"Check":{"CheckID":"%s","Name":"http","ServiceID":"%s","Status":"passing"}}', n % 1000, n % 997, id, id, id))
end
`

const show = (what: string, result: string, target = '') =>
  console.log(`${what.padEnd(56)}${result.padStart(30)}   ${target}`)

async function withServer<T>(command: string, enabled: boolean, use: (server: Target) => Promise<T>): Promise<T> {
  const folder = mkdtempSync(join(CACHE, 'bench-'))
  const settings = `-hcl=proconsul { history { enabled = ${enabled} } }`
  const args = ['-node=bench', '-server', '-bootstrap', `-data-dir=${folder}`, settings]
  const server = await startAgent('proconsul', command, args)
  try {
    return await use(server)
  } finally {
    await server.stop()
    rmSync(folder, { recursive: true, force: true })
  }
}

/** @returns the server's CPU time for one registration, in microseconds */
async function registrationCost(server: Target, seconds: string, script: string): Promise<number> {
  const applied = async () => (await connect({ address: server.http }).catalog.services()).meta.index
  await wrk(server, '3', '/', 32, script)
  const [index, cpu] = [await applied(), cpuMs(server.pid)]
  await wrk(server, seconds, '/', 32, script)
  return (1000 * (cpuMs(server.pid) - cpu)) / ((await applied()) - index)
}

/** The events of each service are spread evenly, so that as few as possible share a file. */
async function queries(server: Target): Promise<void> {
  const consul = connect({ address: server.http })
  await consul.catalog.register({ Node: 'node', Address: '10.0.0.1' })
  for (let from = 0; from < EVENTS; from += TXN_OPS) {
    const Verb = Math.floor(from / SERVICES) % 2 === 0 ? 'set' : 'delete'
    const ops = Array.from({ length: TXN_OPS }, (_, n) => {
      const name = `service-${(from + n) % SERVICES}`
      return { Service: { Verb, Node: 'node', Service: { Service: name, ID: `${name}-1`, Port: 80 } } }
    })
    const response = await fetch(`${server.http}/v1/txn`, { method: 'PUT', body: JSON.stringify(ops) })
    if (!response.ok) throw new Error(await response.text())
    await response.arrayBuffer()
    if (from % (EVENTS / 10) !== 0) continue
    await consul.catalog.register({ Node: 'node', Address: '10.0.0.1', Service: { Service: 'rare', ID: `${from}` } })
  }
  show(`size of ${EVENTS} events`, `${((await consul.history.status()).Bytes / 2 ** 20).toFixed(0)} MiB`)
  for (const [service, limit] of [
    ['rare', 100],
    ['service-7', 100],
    ['service-7', 1000],
  ] as const) {
    const times: number[] = []
    const cpu = cpuMs(server.pid)
    let count = 0
    while (times.length < 15) {
      const startedAt = performance.now()
      count = (await consul.history.list({ service, limit })).value.Events.length
      times.push(performance.now() - startedAt)
    }
    const cpuTime = ((cpuMs(server.pid) - cpu) / times.length).toFixed(0)
    show(`${count} events of ${service}`, `${median(times).toFixed(0)} ms (CPU ${cpuTime} ms)`, 'under 100 ms')
  }
}

export async function benchHistory(command: string, options: { pairs: string; seconds: string }): Promise<void> {
  requireTool('wrk')
  const script = join(CACHE, 'register-new.lua')
  writeFileSync(script, REGISTER_SCRIPT)
  const ratios: number[] = []
  console.log('\nhistory')
  for (let pair = 0; pair < Number(options.pairs); pair++) {
    // Both run at once, so that other load on the machine affects them alike.
    const [off, on] = await withServer(command, false, (without) =>
      withServer(command, true, (withHistory) =>
        Promise.all([
          registrationCost(without, options.seconds, script),
          registrationCost(withHistory, options.seconds, script),
        ]),
      ),
    )
    ratios.push(on / off)
    show('CPU time of a durable registration, off and on', `${off.toFixed(1)} and ${on.toFixed(1)} µs`)
  }
  if (ratios.length > 0) show('median cost', `${(100 * (median(ratios) - 1)).toFixed(1)} %`, 'at most 5 %')
  if (EVENTS > 0) await withServer(command, true, queries)
}
