/** The process that measures one killed leader, in the namespaces of `runScenario`. It prints a `Result`. */
import { execFile } from 'node:child_process'
import { Resolver } from 'node:dns/promises'
import { chownSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import type { Disposables } from '../../src/base/disposables.ts'
import { Launched } from '../../test/support/launch.ts'
import { blocksOf, readPage } from '../../test/support/pages.ts'
import { installed } from '../../test/support/programs.ts'
import { makeUntil } from '../../test/support/until.ts'
import { type Agent, startCluster } from '../failover/cluster.ts'
import { type Network, TIED } from '../failover/network.ts'
import { type Figure, figureOf, gaps } from '../failover/outages.ts'
import { leaderOf } from '../failover/roles.ts'
import { scoped } from '../table/scoped.ts'

export interface Result {
  /** For an application that looks up the primary, and for one that tries both addresses. */
  byName: Figure
  byAddress: Figure
  demotions: number
  /** Until another server led. */
  electionSeconds: number
}

const BIN = installed('databases', 'bin')!
/** PostgreSQL refuses to run as root. */
const NOBODY = 65534
const PASSWORD = 'benchmark'
const PERIOD_MS = 250
const WRITE_MS_MAX = 2000
/** Patroni's default `loop_wait`. */
const CYCLE_MS = 10_000
/** Outlasts Patroni's default `ttl` of 30 s and one more cycle, so that no later demotion is due to the fault. */
const HOLD_MS_MIN = 40_000
const HOLD_MS_MAX = 120_000
const INSERT = 'INSERT INTO writes DEFAULT VALUES'

async function measure(disposables: Disposables, job: { command: string; folder: string }): Promise<Result> {
  const layout = { via: 'leader', extra: 'client' } as const
  const { network, servers, client, extra } = await startCluster({ ...job, disposables, layout })
  const resolver = new Resolver({ timeout: WRITE_MS_MAX, tries: 1 })
  resolver.setServers([`${extra!.apiAddress}:8600`])
  const lookUp = (role: string) => resolver.resolve4(`${role}.postgres.service.consul`)
  const patronis: Launched[] = []
  for (const [role, agent] of Object.entries({ primary: client, replica: extra! })) {
    const patroni = startPatroni(disposables, network, agent)
    patronis.push(patroni)
    await patroni.until(`the ${role}`, async () => (await lookUp(role)).length === 1, { pollMs: 500 })
  }
  await sql([client.address], 'CREATE TABLE writes (id serial)')
  const byName = repeat(async () => sql(await lookUp('primary'), INSERT))
  const byAddress = repeat(() => sql([client.address, extra!.address], INSERT))
  await makeUntil(CYCLE_MS)('the first writes', async () => byName.length > 0 && byAddress.length > 0)
  await sleep(Math.random() * CYCLE_MS)

  const leader = (await leaderOf(servers))!
  const start = performance.now()
  await leader.process.kill()
  const others = servers.filter((server) => server !== leader)
  await others[0]!.process.until('a new leader', async () => !!(await leaderOf(others)), { pollMs: PERIOD_MS })
  const electionSeconds = (performance.now() - start) / 1000
  for (; ; await sleep(PERIOD_MS)) {
    const end = performance.now()
    const figure = (successes: number[]) => figureOf(gaps(successes, PERIOD_MS, start, end), end)
    if (end - start < (figure(byName).unresolved ? HOLD_MS_MAX : HOLD_MS_MIN)) continue
    const demotions = patronis.flatMap((patroni) => patroni.output().match(/Demoting self/g) ?? []).length
    return { byName: figure(byName), byAddress: figure(byAddress), demotions, electionSeconds }
  }
}

/** With the guide's configuration, but the agent's default token. Its PID namespace ends PostgreSQL with it. */
function startPatroni(disposables: Disposables, network: Network, agent: Agent): Launched {
  const home = mkdtempSync(join(tmpdir(), 'proconsul-patroni-'))
  chownSync(home, NOBODY, NOBODY)
  const config = blocksOf(readPage('docs/guides/databases.md'))
    .find(({ file }) => file === 'patroni.yml')!
    .text.replace(/^.*@TOKEN.*\n/m, '')
    .replace('@NODE', agent.name)
    .replaceAll('@ADDRESS', agent.address)
    .replaceAll('@PASSWORD', PASSWORD)
    .replace('127.0.0.1', agent.apiAddress)
    .replace(/(?<=bin_dir: ).*/, BIN)
    .replace(/(?<=data_dir: ).*/, `${home}/data\n  parameters: { unix_socket_directories: "${home}" }`)
  writeFileSync(join(home, 'patroni.yml'), config)
  const command = network.within(
    agent,
    // The shell stays as the namespace's first process: a change of user would clear its parent-death signal.
    ...(['unshare', '--pid', '--fork', '--kill-child', '--mount-proc', 'sh', '-c', '"$@"; exit', 'sh'] as const),
    ...['setpriv', `--reuid=${NOBODY}`, `--regid=${NOBODY}`, '--clear-groups', 'env', '-C', home, `HOME=${home}`],
    ...[join(BIN, 'patroni'), 'patroni.yml'],
  )
  const patroni = new Launched(TIED[0], [...TIED.slice(1), ...command])
  disposables.defer(async () => {
    await patroni.kill()
    rmSync(home, { recursive: true, force: true, maxRetries: 5 })
  })
  return patroni
}

/** Runs a query at the first of the addresses that takes writes. */
async function sql(addresses: string[], query: string): Promise<void> {
  const target = `host=${addresses} user=postgres password=${PASSWORD} target_session_attrs=read-write`
  await promisify(execFile)(join(BIN, 'psql'), [target, '-qc', query], { timeout: WRITE_MS_MAX })
}

/** Starts an attempt in every period. @returns the growing list of the times of timely successes */
function repeat(attempt: () => Promise<void>): number[] {
  const successes: number[] = []
  setInterval(async () => {
    const startedAt = performance.now()
    const succeeded = await attempt().then(
      () => true,
      () => false,
    )
    if (succeeded && performance.now() - startedAt <= WRITE_MS_MAX) successes.push(performance.now())
  }, PERIOD_MS)
  return successes
}

console.log(JSON.stringify(await scoped((disposables) => measure(disposables, JSON.parse(process.argv[2]!)))))
// The attempts never end by themselves.
process.exit()
