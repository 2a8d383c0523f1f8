/** Runs the examples `secured-cluster` and `prometheus` together, with the commands of examples/README.md. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { globSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { type ExampleCluster, loopbackNet, START_CLUSTER, startExampleCluster } from '../../support/example-cluster.ts'
import { blocksOf, readPage, sectionOf } from '../../support/pages.ts'
import { freePorts, httpRequest, ROOT, runCommand } from '../../support/process.ts'
import { installed, needs } from '../../support/programs.ts'
import { openShell, type Shell } from '../../support/shell.ts'
import { makeUntil } from '../../support/until.ts'

const WAIT_MS = 120_000
const PROMETHEUS = installed('prometheus', 'usr/bin')
/** Whether these fire depends on the machine's load and disk, or on how soon autopilot removes a dead server. */
const IGNORED_ALERTS =
  /ServerUnhealthy|LimitReached|SlowWrites|AgentBusy|DiskFilling|FrequentElections|RegistrationsDenied/

let cluster: ExampleCluster
let shell: Shell
before(async () => {
  cluster = await startExampleCluster()
  shell = openShell(['env', '-C', ROOT, `PATH=${join(ROOT, 'bin')}:${process.env.PATH}`])
})
after(() => Promise.all([shell?.close(), cluster?.stop()]))

/** Replaces the README's directory and addresses with this run's. */
const localized = (text: string) =>
  text.replaceAll('/tmp/cluster', cluster.directory).replaceAll(/127\.0\.0(?=\.[12]\d)/g, cluster.net)
const section = (heading: string) => localized(sectionOf(readPage('examples/README.md'), heading))

test('the cluster works as the README shows', async () => {
  const start = `\`\`\`sh\nexamples/secured-cluster/start.sh ${cluster.directory}\n\`\`\``
  const [, rest] = section('A secured cluster').split(start)
  await shell.follow(rest!)
  assert.match(await shell.must(`curl -sf http://${cluster.net}.21:8500/ui/`), /<html/)
  const secrets = globSync(['*.token', '**/*-key.pem', '**/gossip.hcl'], { cwd: cluster.directory })
  assert.ok(secrets.length > 10)
  for (const file of secrets) assert.equal(statSync(join(cluster.directory, file)).mode & 0o077, 0, file)
})

test('Prometheus scrapes it, and alerts on real faults', { skip: !PROMETHEUS && needs('prometheus') }, async (t) => {
  const [prepare, start, killServer] = blocksOf(section('Prometheus')).map(({ text }) => text)
  await shell.must(prepare!)
  // Evaluate every second, and fire at once. alerts.test.ts covers the real durations.
  const rewrite = (name: string, change: (text: string) => string) =>
    writeFileSync(join(cluster.directory, name), change(readFileSync(join(cluster.directory, name), 'utf8')))
  rewrite('prometheus.yml', (text) => localized(text).replaceAll('15s', '1s'))
  rewrite('alerts.yml', (text) => text.replaceAll(/^ +for: .*\n/gm, ''))

  const { http: port } = await freePorts()
  const command = `exec ${PROMETHEUS}/${start!.replace(':9090', `:${port}`)}`
  const prometheus = spawn('sh', ['-c', command], { stdio: ['ignore', 'ignore', 'pipe'] })
  const closed = once(prometheus, 'close')
  t.after(() => prometheus.kill('SIGKILL') && closed)
  let [log, firing] = ['', '']
  prometheus.stderr.on('data', (data) => (log += data))
  const until = makeUntil(WAIT_MS, () => `firing: ${firing}\n${log}`)
  const query = async (expression: string): Promise<{ metric: Record<string, string> }[]> =>
    JSON.parse((await httpRequest(port, 'GET', `/api/v1/query?query=${encodeURIComponent(expression)}`)).body).data
      .result
  const untilFiring = (...expected: string[]) =>
    until(`exactly these alerts: ${expected}`, async () => {
      const names = (await query('count by (alertname) (ALERTS)')).map(({ metric }) => metric.alertname!)
      firing = String(names.filter((name) => expected.includes(name) || !IGNORED_ALERTS.test(name)).sort())
      return firing === String(expected.sort())
    })

  await until('all four agents are up', async () => (await query('up == 1')).length === 4)
  const tolerant = 'consul_autopilot_failure_tolerance == 1'
  await until('followers also report the tolerance', async () => (await query(tolerant)).length === 3)
  await untilFiring('ConsulNoRecentBackup')

  // Fix that, and cause other faults: a peer that never connects, a body over its limit, a failed service and a
  // stopped server.
  const backups = `proconsul { snapshot_agent { local_storage { path = "${cluster.directory}/backups" } } }`
  for (const node of ['server-1', 'server-2', 'server-3']) {
    writeFileSync(join(cluster.directory, node, 'backups.hcl'), backups)
    await shell.must(`kill -HUP $(cat ${cluster.directory}/${node}/pid)`)
  }
  await shell.shows('consul peering generate-token -name=absent >/dev/null 2>&1 && echo generated', 'generated')
  await shell.shows(`head -c 600000 /dev/zero | consul kv put big - 2>&1 | grep -o 'too large'`, 'too large')
  // The check is critical until its first update. The name needs escaping.
  const service = join(cluster.directory, 'failed.json')
  const name = 'a "b" \\ c\r\n} 1'
  writeFileSync(service, JSON.stringify({ service: { id: 'failed', name, check: { ttl: '1h' } } }))
  await shell.must(`consul services register ${service}`)
  await shell.must(killServer!)
  const unhealthy = 'ConsulServiceNoHealthyInstance'
  const ofServer = ['ConsulAgentDown', 'ConsulNoFailureTolerance', 'ConsulServerProblem']
  await untilFiring(...ofServer, 'ConsulLimitReached', 'ConsulPeeringDown', unhealthy)
  const alerts = await query(`ALERTS{alertname="${unhealthy}"}`)
  assert.deepEqual(
    alerts.map(({ metric }) => metric.service_name),
    [name],
  )

  // NaN fails every comparison, so a series that only ever had it does not count.
  for (const metric of new Set(readPage('examples/prometheus/alerts.yml').match(/\bconsul_\w+/g)))
    await until(`${metric} is exported`, async () => (await query(`max_over_time(${metric}[1h]) >= 0`)).length > 0)
})

test('Ctrl-C stops all agents', async () => {
  const pids = globSync('*/pid', { cwd: cluster.directory }).map((file) =>
    Number(readFileSync(join(cluster.directory, file), 'utf8')),
  )
  assert.ok(pids.length >= 3)
  assert.equal(await cluster.stop(), 0)
  for (const pid of pids) assert.throws(() => process.kill(pid, 0), { code: 'ESRCH' })
})

test('the script refuses a used directory, and addresses outside of loopback', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'proconsul-example-'))
  t.after(() => rmSync(directory, { recursive: true }))
  writeFileSync(join(directory, 'mine'), '')
  const used = await runCommand([directory], { command: START_CLUSTER })
  assert.deepEqual(used, { code: 1, stdout: '', stderr: `start.sh: ${directory} is not empty\n` })
  const elsewhere = await runCommand([directory], { command: START_CLUSTER, env: { NET: '10.0.0' } })
  assert.match(elsewhere.stderr, /NET must be the first three octets of a loopback address/)
  assert.deepEqual(readdirSync(directory), ['mine'])
})

test('the script reports a port in use, and deletes its temporary directory', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'proconsul-example-'))
  const net = loopbackNet()
  const squatter = createServer((socket) => socket.destroy()).listen(8300, `${net}.12`)
  await once(squatter, 'listening')
  t.after(() => {
    squatter.close()
    rmSync(directory, { recursive: true })
  })
  const { code, stderr } = await runCommand([], { command: START_CLUSTER, env: { NET: net, TMPDIR: directory } })
  assert.equal(code, 1)
  assert.match(stderr, /an agent has exited[\s\S]*address already in use/)
  assert.deepEqual(readdirSync(directory), [])
})

test('the shell scripts of the examples pass ShellCheck', async (t) => {
  const scripts = globSync('examples/**/*.sh', { cwd: ROOT })
  const result = await runCommand(scripts, { command: 'shellcheck', cwd: ROOT }).catch(() => undefined)
  if (result === undefined) return t.skip('needs shellcheck')
  assert.deepEqual(result, { code: 0, stdout: '', stderr: '' })
})
