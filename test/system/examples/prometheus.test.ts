/** Runs `consul cluster demo` and the example `prometheus` together, with the commands of examples/README.md. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { DEMO_NODES, DEMO_SERVERS, type Demo, startDemo } from '../../support/demo.ts'
import { blocksOf, readPage, sectionOf } from '../../support/pages.ts'
import { freePorts, httpRequest, ROOT } from '../../support/process.ts'
import { installed, needs } from '../../support/programs.ts'
import { openShell, type Shell } from '../../support/shell.ts'
import { makeUntil } from '../../support/until.ts'

const WAIT_MS = 120_000
const PROMETHEUS = installed('prometheus', 'usr/bin')
/** Whether these fire depends on the machine's load and disk, or on how soon autopilot removes a dead server. */
const IGNORED_ALERTS =
  /ServerUnhealthy|LimitReached|SlowWrites|AgentBusy|DiskFilling|FrequentElections|RegistrationsDenied/

let cluster: Demo
let shell: Shell
before(async () => {
  cluster = await startDemo([`-dir=${mkdtempSync(join(tmpdir(), 'proconsul-example-'))}`])
  shell = openShell(['env', '-C', ROOT, `PATH=${join(ROOT, 'bin')}:${process.env.PATH}`])
})
after(async () => {
  await Promise.all([shell?.close(), cluster?.process.kill('SIGINT')])
  if (cluster) rmSync(cluster.directory, { recursive: true, force: true })
})

/** The nodes and keys of the ports that the examples name. */
const PORTS: Record<string, [node: string, name: string]> = {
  8301: ['server-1', 'serf_lan'],
  8311: ['server-2', 'serf_lan'],
  8321: ['server-3', 'serf_lan'],
  8331: ['client-1', 'serf_lan'],
  8500: ['client-1', 'http'],
  8501: ['server-1', 'https'],
  8511: ['server-2', 'https'],
  8521: ['server-3', 'https'],
  8600: ['client-1', 'dns'],
}

/** Replaces the README's directory and ports with this run's. */
const localized = (text: string) =>
  text
    .replaceAll(/\b8\d{3}\b/g, (port) => String(cluster.portOf(...PORTS[port]!)))
    .replaceAll('/tmp/cluster', cluster.directory)
const section = (heading: string) => localized(sectionOf(readPage('examples/README.md'), heading))

test('the cluster works as the README shows', async () => {
  const start = `\`\`\`sh\nconsul cluster demo -dir=${cluster.directory}\n\`\`\``
  const [, rest] = section('A secured cluster').split(start)
  await shell.follow(rest!)
  assert.match(await shell.must('curl -sf $CONSUL_HTTP_ADDR/ui/'), /<html/)
})

test('Prometheus scrapes it, and alerts on real faults', { skip: !PROMETHEUS && needs('prometheus') }, async (t) => {
  const [prepare, start, freezeServer] = blocksOf(section('Prometheus')).map(({ text }) => text)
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
  // frozen server.
  const backups = `proconsul { snapshot_agent { local_storage { path = "${cluster.directory}/backups" } } }`
  for (const node of DEMO_SERVERS) {
    writeFileSync(join(cluster.directory, node, 'config/backups.hcl'), backups)
    await shell.must(`kill -HUP $(cat ${cluster.directory}/${node}/pid)`)
  }
  await shell.shows('consul peering generate-token -name=absent >/dev/null 2>&1 && echo generated', 'generated')
  await shell.shows(`head -c 600000 /dev/zero | consul kv put big - 2>&1 | grep -o 'too large'`, 'too large')
  // The check is critical until its first update. The name needs escaping.
  const service = join(cluster.directory, 'failed.json')
  const name = 'a "b" \\ c\r\n} 1'
  writeFileSync(service, JSON.stringify({ service: { id: 'failed', name, check: { ttl: '1h' } } }))
  await shell.must(`consul services register ${service}`)
  await shell.must(freezeServer!)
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

test('Ctrl-C stops all agents, also a frozen one, and keeps the directory', async () => {
  const pids = DEMO_NODES.map(cluster.pidOf)
  assert.equal(await cluster.process.kill('SIGINT'), 0)
  for (const pid of pids) assert.throws(() => process.kill(pid, 0), { code: 'ESRCH' })
  assert.match(readFileSync(join(cluster.directory, 'client-1/log'), 'utf8'), /shutdown complete/)
})
