/**
 * The property of `export`, `diff` and `apply`. Each seed gives a random state. Its export is applied to a cluster that
 * has the state of the previous seed, by a process that is killed at random requests. Then that cluster must have
 * exactly the new state, and its objects outside the set must be untouched. Some states are abandoned halfway, so that
 * the next must clean up after them. APPLY_SEED sets the first seed, and APPLY_SEEDS their number.
 */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { cpSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import type { TestContext } from 'node:test'
import { type Random, seededRandom } from '../../../src/base/random.ts'
import { selfSigned } from '../certificates.ts'
import { CONSUL } from '../process.ts'
import { startTestCluster, type TestCluster } from './cluster.ts'
import { contents, readState, wipe, writeRandomState } from './random-state.ts'

const APPLY = ['apply', '-yes', '-prune']
const SELECTION = '-name=shop -kv=set -policies -roles -auth-methods -binding-rules -config -queries'.split(' ')

export async function checkProperty(context: TestContext, seeds: number, command?: string): Promise<void> {
  const source = await startTestCluster(command)
  context.after(() => source.stop())
  const target = await startTestCluster(command)
  context.after(() => target.stop())
  const certificate = await selfSigned({ names: ['gate.example'], key: 'rsa' })
  const first = Number(process.env.APPLY_SEED ?? 1)
  await writeRandomState(target, seededRandom(first - 1), certificate)
  const initial = target.directory()
  assert.equal((await target.consul('export', ...SELECTION, initial)).code, 0)
  assert.equal((await target.consul(...APPLY, '-adopt', initial)).code, 0)
  const outsiders = await writeOutsiders(target)
  const last = first + Number(process.env.APPLY_SEEDS ?? seeds) - 1
  const tally = { kills: 0, abandoned: 0, inTwoSteps: 0, kinds: new Set<unknown>() }
  for (let seed = first; seed <= last; seed++) {
    const random = seededRandom(seed)
    const succeed = async (cluster: TestCluster, ...argv: string[]) => {
      const { code, out, err } = await cluster.consul(...argv)
      assert.equal(code, 0, `seed ${seed}: consul ${argv.join(' ')}\n${err}\n${out}`)
    }
    await wipe(source)
    await writeRandomState(source, random, certificate)
    const wanted = await readState(source)
    for (const { Kind } of wanted.values()) if (Kind) tally.kinds.add(Kind)

    const [full, redacted] = [source.directory(), source.directory()]
    await succeed(source, 'export', ...SELECTION, '-secrets', full)
    await succeed(source, 'export', ...SELECTION, redacted)
    for (const directory of [full, redacted]) await succeed(source, ...APPLY, directory)
    assert.deepEqual(source.writes, [], `seed ${seed}: applying an export writes nothing`)

    if (/no order was found/.test((await target.consul('diff', '-prune', full)).err)) {
      const withoutEntries = target.directory()
      cpSync(full, withoutEntries, { recursive: true })
      rmSync(join(withoutEntries, 'config'), { recursive: true })
      await succeed(target, ...APPLY, withoutEntries)
      tally.inTwoSteps += 1
    }
    for (let runs = 1 + random.int(3); runs > 0; runs--) if (await applyAndKill(target, full, random)) tally.kills += 1
    if (seed < last && random.float() < 0.25) {
      tally.abandoned += 1
      continue
    }
    await succeed(target, ...APPLY, full)
    target.writes.length = 0
    await succeed(target, 'diff', '-prune', full)
    await succeed(target, ...APPLY, full)
    assert.deepEqual(target.writes, [], `seed ${seed}: applying twice writes nothing`)

    const reached = await readState(target)
    for (const [path, row] of outsiders) assert.deepEqual(reached.get(path), row, `seed ${seed}: ${path} is untouched`)
    const inSet = [...reached].filter(([path]) => !outsiders.has(path)).map(([, row]) => row)
    assert.deepEqual(contents(inSet), contents(wanted.values()), `seed ${seed}`)
    assert.equal((await target.api('GET', '/v1/kv/proconsul/?keys')).length, 2, 'the inventory has a head and one part')
  }
  assert.ok(tally.kills > 0)
  context.diagnostic(JSON.stringify({ ...tally, kinds: tally.kinds.size }))
}

async function writeOutsiders(cluster: TestCluster) {
  for (const key of ['set/outside', 'set/many/outside']) await cluster.api('PUT', `/v1/kv/${key}`, 'theirs')
  await cluster.api('PUT', '/v1/acl/policy', { Name: 'outside' })
  await cluster.api('PUT', '/v1/acl/role', { Name: 'outside', Policies: [{ Name: 'outside' }] })
  await cluster.api('PUT', '/v1/config', { Kind: 'service-defaults', Name: 'outside', Protocol: 'http' })
  await cluster.api('POST', '/v1/query', { Name: 'outside', Service: { Service: 'outside' } })
  return new Map([...(await readState(cluster))].filter(([, row]) => String(row.Key ?? row.Name).endsWith('outside')))
}

/** Kills the command while one of its writes is under way, which the agent then receives or not. */
async function applyAndKill(cluster: TestCluster, directory: string, random: Random): Promise<boolean> {
  let writesLeft = random.int(random.float() < 0.3 ? 4 : 40)
  const verdict = random.float() < 0.5 ? 'drop' : 'lose-response'
  const child = spawn(CONSUL, [...APPLY, directory], {
    env: { ...process.env, ...cluster.env },
    stdio: ['ignore', 'ignore', 'pipe'],
  })
  let errors = ''
  child.stderr.on('data', (data) => (errors += data))
  cluster.judge = ({ isWrite }) => {
    if (!isWrite || writesLeft-- > 0) return 'pass'
    child.kill('SIGKILL')
    return verdict
  }
  const code = await new Promise((exited) => child.once('close', exited))
  cluster.judge = () => 'pass'
  await cluster.idle()
  assert.ok(code === null || code === 0, errors)
  return code === null
}
