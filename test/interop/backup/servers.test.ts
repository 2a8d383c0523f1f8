/**
 * The servers' own backups, in a secured datacenter of three durable servers and a client agent. The tests run in
 * order.
 */
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { connect } from '../../../src/client/index.ts'
import type { HealthCheck } from '../../../src/model/catalog/health.ts'
import type { BackupStatus } from '../../../src/model/cluster/backup.ts'
import { openApi } from '../../../src/serve/http/openapi/openapi.ts'
import { ROUTES } from '../../../src/serve/http/routes.ts'
import { backupsIn, tlsSettings, writeKeyFile } from '../../support/backups.ts'
import { type Minio, NO_MINIO, startMinio } from '../../support/minio.ts'
import { makeOpenApiValidator } from '../../support/openapi-responses.ts'
import { runCommand } from '../../support/process.ts'
import { MANAGEMENT, missing, type SecuredAgent, secured } from '../../support/secured.ts'

const NAMES = ['s0', 's1', 's2']
const SERVICE_TOKEN = '44444444-4444-4444-4444-444444444444'

suite('backups of the servers', { skip: NO_MINIO }, () => {
  const cluster = secured()
  const { until } = cluster
  const path = (name: string) => join(cluster.folder, name)
  const servers: SecuredAgent[] = []
  let client: SecuredAgent
  let minio: Minio
  let tls: Record<string, unknown>
  let block: object | undefined

  const settings = () => ({
    ...tls,
    telemetry: { prometheus_retention_time: '1h', disable_hostname: true },
    ...(block && { proconsul: { snapshot_agent: { token: SERVICE_TOKEN, ...block } } }),
  })
  /** The configuration file of each server. */
  const files = new Map<string, string>()
  async function startServer(at: number): Promise<void> {
    const [name, lan] = [NAMES[at]!, servers.filter((_, other) => other !== at)]
    const options = { kind: 'ours' as const, name, server: true, expect: 3, lan, after: servers[at], env: minio.env }
    servers[at] = await cluster.start({ ...options, settings: settings() })
    files.set(name, servers[at].agent.child.spawnargs.find((arg) => arg.startsWith('-config-file='))!.slice(13))
  }
  async function reload(next: object | undefined): Promise<void> {
    block = next
    for (const server of servers) {
      const file = files.get(server.name)!
      const { proconsul: _, ...rest } = JSON.parse(readFileSync(file, 'utf8'))
      writeFileSync(file, JSON.stringify({ ...rest, ...settings() }))
      await until('the reload', async () => (await server.request('PUT', '/v1/agent/reload')).status === 200)
    }
  }
  const statuses = async () =>
    (await connect({ address: `127.0.0.1:${client.ports.http}`, token: MANAGEMENT, env: {} }).operator.backups()).value
  async function untilStatus(what: string, matches: (status: BackupStatus) => unknown): Promise<BackupStatus> {
    let status: BackupStatus | undefined
    await until(what, async () => {
      ;[status] = await statuses()
      return Boolean(status && matches(status))
    })
    return status!
  }
  const untilChecks = (...expected: string[]) =>
    until(`the checks are ${expected}`, async () => {
      const checks = await client.must<HealthCheck[]>('GET', '/v1/health/checks/consul-snapshot')
      return checks.map(({ Status }) => Status).join() === expected.join()
    })
  const untilMetric = (pattern: RegExp) =>
    until(String(pattern), async () => {
      const all = await Promise.all(servers.map((each) => each.request('GET', '/v1/agent/metrics?format=prometheus')))
      return all.every(({ body }) => pattern.test(body))
    })
  const untilDone = (what: string, run: () => Promise<unknown>) => until(what, () => run().then(() => true))

  before(async () => {
    tls = await tlsSettings(cluster.folder)
    minio = await startMinio()
    block = { local_storage: { path: path('backups') } }
    for (const at of NAMES.keys()) await startServer(at)
    client = await cluster.start({ kind: 'ours', name: 'client', lan: servers, settings: tls })
    const ServiceIdentities = [{ ServiceName: 'consul-snapshot' }]
    await until('the token of the service', async () => {
      await client.request('PUT', '/v1/acl/token', { SecretID: SERVICE_TOKEN, ServiceIdentities })
      return (await client.request('GET', '/v1/acl/token/self', undefined, SERVICE_TOKEN)).status === 200
    })
    // Registers the service without waiting for the next anti-entropy run.
    await reload(block)
  })
  after(() => Promise.all([cluster.stop(), minio?.stop()]))

  test('the leader takes one backup, which every server reports', async () => {
    const { Source, Interval, LastSuccess } = await untilStatus('a backup', ({ Status }) => Status === 'passing')
    assert.deepEqual([Source, Interval, LastSuccess!.Encrypted], ['servers', '1h0m0s', false])
    assert.equal(readFileSync(LastSuccess!.Locations[0]!).length, LastSuccess!.Bytes)
    await untilChecks('passing', 'passing', 'passing')
    await untilMetric(/^consul_backup_age\{source="servers"\} \d+$/m)
    await until(
      'a refusal',
      async () => (await client.request('GET', '/v1/operator/backups', undefined, '')).status === 403,
    )
  })

  test('the schedule survives the loss of the leader, and a restart of all servers', async () => {
    const earlier = await untilStatus('a backup', ({ LastSuccess }) => LastSuccess)
    const leader = NAMES.indexOf(earlier.Writer)
    await servers[leader]!.agent.kill('SIGKILL')
    const later = await untilStatus('another writer', ({ Writer }) => Writer !== earlier.Writer)
    assert.deepEqual([later.LastSuccess, later.NextAttempt], [earlier.LastSuccess, earlier.NextAttempt])

    await Promise.all(servers.map(({ agent }) => agent.kill('SIGKILL')))
    block = { ...block, snapshot: { interval: '2h' } }
    for (const at of NAMES.keys()) await startServer(at)
    const restarted = await untilStatus('the new interval', ({ Interval }) => Interval === '2h0m0s')
    assert.equal(Date.parse(restarted.NextAttempt), Date.parse(earlier.NextAttempt) + 3_600_000)
    assert.equal(backupsIn(path('backups')).at(-1), `consul-${earlier.LastSuccess!.ID}.snap`)
  })

  test('a reload to a bucket that does not exist shows in the check, and backups resume once it does', async () => {
    await untilDone('a write', () => client.must('PUT', '/v1/kv/colour', '"green"'))
    const aws_storage = { ...(await minio.bucket('other')), s3_bucket: 'backups' }
    const encryption = { key_file: writeKeyFile(path('backup.key')) }
    await reload({ aws_storage, encryption, snapshot: { interval: '1s', retain: 2 } })
    await untilStatus('a failure', ({ Status, Output }) => Status !== 'passing' && /NoSuchBucket/.test(Output))
    const url = '/v1/operator/backups?stale'
    const { status, headers: sent, body: json } = await servers[0]!.request('GET', url)
    const headers = Object.entries(sent).map(([name, value]): [string, string] => [name, String(value)])
    const described = makeOpenApiValidator(openApi(ROUTES))
    assert.equal(described.responseError({ method: 'GET', url, status, headers, body: json }), undefined)
    await untilMetric(/^consul_backup_failures\{source="servers"\} [1-9]/m)
    const { body } = await servers[0]!.request('GET', '/v1/agent/self')
    assert.ok(
      body.includes('DebugConfig') && !body.includes(aws_storage.secret_access_key) && !body.includes(SERVICE_TOKEN),
    )

    await minio.bucket('backups')
    const first = await untilStatus('a backup in S3', ({ LastSuccess }) => LastSuccess?.Encrypted)
    await until('its deletion', async () => !(await minio.keys('backups')).join().includes(first.LastSuccess!.ID))
    await reload({ ...block, snapshot: { interval: '1h' } })
    await untilStatus('the new interval', ({ Interval, Status }) => Interval === '1h0m0s' && Status === 'passing')
    await untilChecks('passing', 'passing', 'passing')
    const newest = (await minio.keys('backups')).at(-1)!
    writeFileSync(path('restore.snap'), (await minio.request('GET', 'backups', newest)).bytes)
  })

  async function restoreIn(agent: SecuredAgent): Promise<void> {
    const args = [
      `-http-addr=127.0.0.1:${agent.ports.http}`,
      `-token=${MANAGEMENT}`,
      `-encryption-key-file=${path('backup.key')}`,
      path('restore.snap'),
    ]
    await until('the restore', async () => (await runCommand(['snapshot', 'restore', ...args])).code === 0)
    await until('the value', async () => (await agent.must('GET', '/v1/kv/colour?raw')) === 'green')
  }

  test('a backup from the bucket restores, and the status does not go back with it', async () => {
    await untilDone('a write', () => client.must('PUT', '/v1/kv/colour', '"red"'))
    const { LastSuccess: earlier } = await untilStatus('a backup', ({ LastSuccess }) => LastSuccess)
    await restoreIn(client)
    await untilStatus(
      'the last backup',
      ({ LastSuccess, Status }) => Status === 'passing' && LastSuccess!.ID >= earlier!.ID,
    )
  })

  test('it restores in Consul 1.16.4 too', { skip: missing('1.16.4') }, async () => {
    const consul = await cluster.start({ kind: '1.16.4', name: 'consul', server: true })
    await untilDone('its leader', () => consul.must('PUT', '/v1/kv/colour', '"red"'))
    await restoreIn(consul)
  })

  test('removing the block removes the service and the status', async () => {
    await reload(undefined)
    await until('no status', async () => (await statuses()).length === 0)
    await untilChecks()
  })
})
