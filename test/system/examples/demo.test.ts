/**
 * `consul cluster demo` with real processes: what it prints works, it shows an election, and it leaves nothing behind.
 */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { globSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type TestContext, test } from 'node:test'
import { connect } from '../../../src/client/index.ts'
import { DEMO, DEMO_NODES, DEMO_READY, startDemo } from '../../support/demo.ts'
import { CONSUL, Launched } from '../../support/launch.ts'
import { namespacesUnavailable } from '../../support/namespaces.ts'
import { ROOT, runCommand } from '../../support/process.ts'
import { makeUntil } from '../../support/until.ts'

const WAIT_MS = 180_000

function temporaryFolder(t: TestContext): string {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-demo-'))
  t.after(() => rmSync(folder, { recursive: true, force: true }))
  return folder
}

/** The running processes that have inherited this temporary folder from a demo. */
function processesIn(folder: string): string[] {
  return readdirSync('/proc').filter((pid) => {
    try {
      return readFileSync(`/proc/${pid}/environ`, 'latin1').split('\0').includes(`TMPDIR=${folder}`)
    } catch {
      return false
    }
  })
}

test('the printed commands work, a killed leader returns, and the agents end with a killed demo', async (t) => {
  const folder = temporaryFolder(t)
  // Settings for another cluster have no effect.
  const demo = await startDemo([], {
    env: { TMPDIR: folder, CONSUL_HTTP_TOKEN: 'other', CONSUL_DATA_DIR: '/dev/null' },
  })
  const { output, printed, kill } = demo.process
  t.after(() => kill())
  const until = makeUntil(WAIT_MS, output)
  const token = /log in with this token: (\S+)/.exec(output())![1]!
  const consul = connect({ address: /UI at (\S+)\/ui\//.exec(output())![1]!, token })
  assert.equal((await consul.operator.raftServers()).filter(({ Voter }) => Voter).length, 3)
  const secrets = globSync('*/config/{cluster*.hcl,services.hcl,cluster/*}', { cwd: demo.directory })
  const exposed = secrets.filter((file) => statSync(join(demo.directory, file)).mode & 0o077)
  assert.deepEqual(exposed.sort(), DEMO_NODES.map((node) => `${node}/config/cluster/ca.pem`).sort())

  const commands = /another terminal:\n\n([\s\S]*?)\n\n/.exec(output())![1]!
  const env = { PATH: `${join(CONSUL, '..')}:${process.env.PATH}` }
  const tried = await runCommand(['-ec', commands], { command: 'sh', env })
  assert.equal(tried.code, 0, tried.stdout + tried.stderr)
  assert.match(tried.stdout, /client-1 .* alive[\s\S]*written to: greeting[\s\S]*ANSWER: 2,[\s\S]*shop-1 fails/)
  const passing = async () =>
    (await consul.health.service('shop', { passing: true })).value.map(({ Service }) => Service.ID)
  await until('the failed check', async () => String(await passing()) === 'shop-2')

  const [, leader, pid] = /(\S+) is the leader\. To kill it: kill -9 (\d+)/.exec(output())!
  process.kill(Number(pid), 'SIGKILL')
  await printed(new RegExp(`${leader}, the leader, was killed by SIGKILL[\\s\\S]* is the leader after [\\d.]+ s`))
  await consul.kv.put('after', 'election')
  await printed(new RegExp(`${leader} is back, and has caught up. The cluster can again lose a server`))
  assert.notEqual(demo.pidOf(leader!), Number(pid))
  await until('the recovered check', async () => (await passing()).length === 2)

  assert.ok(processesIn(folder).length > DEMO_NODES.length)
  await kill('SIGKILL')
  await until('the end of all agents', async () => processesIn(folder).length === 0)
})

test('on a terminal, Enter kills the leader, and Ctrl-C cleans up', { skip: namespacesUnavailable() }, async (t) => {
  const folder = temporaryFolder(t)
  // In a network namespace, where the default ports are free.
  const script = `ip link set lo up && exec script -qec "exec '${CONSUL}' cluster demo" /dev/null`
  const terminal = spawn('unshare', ['--net', 'sh', '-c', script], { env: { ...process.env, TMPDIR: folder } })
  const closed = once(terminal, 'close')
  t.after(() => terminal.kill('SIGKILL') && closed)
  let output = ''
  terminal.stdout.on('data', (data) => (output += data))
  const shows = (pattern: RegExp) => makeUntil(WAIT_MS, () => output)(`${pattern}`, async () => pattern.test(output))

  await shows(DEMO_READY)
  assert.match(output, /UI at http:\/\/127\.0\.0\.1:8500\/ui\/[\s\S]* -p 8600 [\s\S]*Press Enter to kill the leader/)
  terminal.stdin.write('\n')
  await shows(/, the leader, was killed by SIGKILL[\s\S]* is the leader after/)
  terminal.stdin.write('\x03')
  assert.deepEqual(await closed, [0, null], output)
  assert.deepEqual([readdirSync(folder), processesIn(folder)], [[], []])
})

for (const [signal, outcome] of [
  ['SIGTERM', 0],
  ['SIGHUP', 'SIGHUP'],
] as const) {
  test(`${signal} cleans up in the middle of the start`, async (t) => {
    const folder = temporaryFolder(t)
    const demo = new Launched(CONSUL, DEMO, { env: { ...process.env, TMPDIR: folder } })
    await demo.printed(/consul cluster join/)
    assert.equal(await demo.kill(signal), outcome, demo.output())
    assert.deepEqual([readdirSync(folder), processesIn(folder)], [[], []])
  })
}

test('an agent that ends during the start is reported with its log', async (t) => {
  const folder = temporaryFolder(t)
  const demo = new Launched(CONSUL, DEMO, { env: { ...process.env, TMPDIR: folder } })
  await demo.printed(/Waiting for three voters/)
  process.kill(Number(readFileSync(globSync(`${folder}/*/server-1/pid`)[0]!, 'utf8')), 'SIGKILL')
  assert.equal(await demo.exited, 1)
  assert.match(demo.output(), /Error running the demo: server-1 was killed by SIGKILL\. Its log ends with:\n.*\[/)
  assert.deepEqual([readdirSync(folder), processesIn(folder)], [[], []])
})

test('a directory that is not empty is refused, and left alone', async (t) => {
  const folder = temporaryFolder(t)
  writeFileSync(join(folder, 'mine'), '')
  const { code, stderr } = await runCommand([...DEMO, `-dir=${folder}`])
  assert.match(stderr, /is not empty: name a new or empty directory/)
  assert.deepEqual([code, readdirSync(folder)], [1, ['mine']])
})

test('with two datacenters, the printed lookup fails over and back, and the printed key is copied', async (t) => {
  const { output, kill } = (await startDemo(['-datacenters=2'], { env: { TMPDIR: temporaryFolder(t) } })).process
  t.after(() => kill())
  const [lookup, failure] = /datacenter dc2:\n\n([\s\S]*?)\n\n/.exec(output())![1]!.split('\n') as [string, string]
  const shell = async (line: string) => (await runCommand(['-ec', line], { command: 'sh' })).stdout
  const until = makeUntil(WAIT_MS, output)
  assert.match(await shell(lookup), /\.dc1\.consul/)
  await shell(failure)
  for (const name of ['dc2', 'dc1']) await until(name, async () => (await shell(lookup)).includes(`.${name}.consul`))
  const source = /^ +(\. \S+)/m.exec(output())![1]
  const [put, , get] = /both datacenters:\n\n([\s\S]*?)\n\n/.exec(output())![1]!.split('\n')
  const run = (line?: string) => shell(`${source}; PATH=${join(ROOT, 'bin')}:$PATH; ${line}`)
  await run(put)
  await until('the copy', async () => (await run(get)) === 'blue\n')
  assert.equal(await kill('SIGINT'), 0)
})
