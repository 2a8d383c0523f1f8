/**
 * `consul snapshot agent` with the documented ACL policy, through the HTTPS port of a client agent, against durable
 * servers of both products.
 */
import assert from 'node:assert/strict'
import { readFileSync, statSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { after, before, suite, type TestContext, test } from 'node:test'
import type { HealthCheck } from '../../../src/model/catalog/health.ts'
import { type BackupStatus, parseBackupRecord } from '../../../src/model/cluster/backup.ts'
import { backupsIn, filesIn, startSnapshotAgent, tlsSettings, tokenWith, writeKeyFile } from '../../support/backups.ts'
import { newKey, sign } from '../../support/identity-providers.ts'
import { freePorts, runCommand } from '../../support/process.ts'
import { MANAGEMENT, missing, PATIENT_GOSSIP, type SecuredAgent, secured } from '../../support/secured.ts'

const RULES = `acl = "write"
  key "consul-snapshot/lock" { policy = "write" }
  session "client" { policy = "write" }
  service "consul-snapshot" { policy = "write" }`
const [ALIVE, SAVING] = ['Consul Snapshot Agent Alive', 'Consul Snapshot Agent Saving Snapshots']

for (const kind of ['ours', '1.16.4'] as const) {
  suite(`consul snapshot agent against ${kind}`, { skip: missing(kind) }, () => {
    const cluster = secured()
    const { until } = cluster
    const path = (name: string) => join(cluster.folder, name)
    let server: SecuredAgent
    let client: SecuredAgent
    let token: string
    /** The flags that reach the client agent. */
    let https: string[]

    before(async () => {
      const settings = { ...(await tlsSettings(cluster.folder)), ...PATIENT_GOSSIP }
      const { http: port } = await freePorts()
      server = await cluster.start({ kind, name: 'server', server: true, settings })
      const ports = { https: port, grpc_tls: -1 }
      client = await cluster.start({ kind, name: 'client', lan: [server], settings: { ...settings, ports } })
      await until('the client agent is healthy', async () => {
        const checks = await client.must<HealthCheck[]>('GET', '/v1/health/node/client')
        return checks[0]?.Status === 'passing'
      })
      token = await tokenWith(client, 'snapshot-agent', RULES)
      https = [`-http-addr=https://127.0.0.1:${port}`, `-ca-file=${settings.ca_file}`]
    })
    after(() => cluster.stop())

    const snapshot = (command: string, ...args: string[]) =>
      runCommand(['snapshot', command, ...https, `-token=${token}`, ...args])
    function daemon(t: TestContext, ...args: string[]) {
      const agent = startSnapshotAgent([...https, `-token=${token}`, ...args])
      t.after(() => agent.kill('SIGKILL'))
      return agent
    }
    const checks = () => client.must<HealthCheck[]>('GET', '/v1/health/checks/consul-snapshot')
    const untilChecks = (...expected: string[]) =>
      until(`the checks ${expected}`, async () => {
        const found = (await checks()).map(({ Name, Status }) => `${Name}: ${Status}`)
        return found.sort().join() === expected.join()
      })
    const record = async () => parseBackupRecord((await client.request('GET', '/v1/kv/consul-snapshot/lock?raw')).body)!

    test('one shot: an encrypted backup replaces the oldest, and is inspected, decrypted and restored', async () => {
      const [folder, keyFlag] = [path('once'), `-encryption-key-file=${writeKeyFile(path('backup.key'))}`]
      await client.must('PUT', '/v1/kv/colour', '"green"')
      const plain = await snapshot('agent', '-interval=0', `-local-path=${folder}`, '-stale', '-datacenter=dc1')
      assert.equal(plain.code, 0, plain.stderr)
      const encrypted = await snapshot('agent', '-interval=0', `-local-path=${folder}`, '-retain=1', keyFlag)
      assert.equal(encrypted.code, 0, `against ${kind}: ${encrypted.stderr}`)
      const name = `consul-${/Saved snapshot: id=(\d{19})/.exec(encrypted.stdout)?.[1]}.snap`
      assert.deepEqual(filesIn(folder), [name])
      const [backup, damaged, decrypted] = [join(folder, name), path('damaged.snap'), path('plain.snap')]
      writeFileSync(damaged, readFileSync(backup).subarray(0, -1))

      await client.must('PUT', '/v1/kv/colour', '"red"')
      const otherKey = `-encryption-key-file=${writeKeyFile(path('other.key'))}`
      const refusals = [
        [snapshot('restore', backup), /is encrypted with the key whose ID is \w{12}: pass -encryption-key-file/],
        [snapshot('restore', otherKey, backup), /but the key file has only/],
        [snapshot('restore', keyFlag, damaged), /decryption failed/],
        [runCommand(['snapshot', 'decrypt', keyFlag, damaged, decrypted]), /decryption failed/],
      ] as const
      for (const [refused, message] of refusals) {
        assert.equal((await refused).code, 1)
        assert.match((await refused).stderr, message)
      }
      assert.ok(!filesIn(cluster.folder).some((each) => each.startsWith('plain.snap')))
      assert.equal(await client.must('GET', '/v1/kv/colour?raw'), 'red')

      assert.match((await runCommand(['snapshot', 'inspect', keyFlag, backup])).stdout, /KVS +1 /)
      assert.equal((await snapshot('restore', keyFlag, backup)).stdout, 'Restored snapshot\n')
      assert.equal(await client.must('GET', '/v1/kv/colour?raw'), 'green')
      await client.must('PUT', '/v1/kv/colour', '"red"')
      assert.equal((await runCommand(['snapshot', 'decrypt', keyFlag, backup, decrypted])).code, 0)
      assert.equal(statSync(decrypted).mode & 0o777, 0o600)
      const headers = { 'X-Consul-Token': MANAGEMENT }
      assert.equal((await server.agent.http('PUT', '/v1/snapshot', readFileSync(decrypted), headers)).status, 200)
      assert.equal(await client.must('GET', '/v1/kv/colour?raw'), 'green')
    })

    test('a token without the permissions, and a daemon for another datacenter, are refused', async () => {
      const weak = await tokenWith(client, 'weak', 'service "consul-snapshot" { policy = "write" }')
      const run = (...args: string[]) => snapshot('agent', `-local-path=${path('refused')}`, ...args)
      const results = await Promise.all([
        run(`-token=${weak}`, '-interval=0'),
        run(`-token=${weak}`),
        run('-datacenter=dc2'),
      ])
      // Over TLS, Consul's server resets about one in ten refused snapshots before its client agent has read the reason.
      const refused = kind === 'ours' ? /Permission denied/ : /Permission denied|connection reset by peer/
      for (const [at, reason] of [refused, /Permission denied/, /only possible with -interval=0/].entries()) {
        assert.match(results[at]!.stderr, reason)
        assert.equal(results[at]!.code, 1)
      }
      assert.deepEqual([filesIn(path('refused')), await client.must('GET', '/v1/agent/services')], [[], {}])
    })

    test('of two daemons one saves, and the other continues its schedule', async (t) => {
      const config = path('daemon.hcl')
      writeFileSync(config, `snapshot_agent { datacenter = "dc1", local_storage { path = "${path('daemon')}" } }`)
      const first = daemon(t, `-config-file=${config}`)
      await first.printed(/Saved snapshot/)
      void first.kill('SIGHUP')
      await first.printed(/Ignoring SIGHUP/)
      const second = daemon(t, `-config-file=${config}`)
      await second.printed(/Waiting to obtain leadership/)
      await untilChecks(`${ALIVE}: passing`, `${ALIVE}: passing`, `${SAVING}: passing`)
      await until('the backup is recorded', async () => (await record()).LastSuccess !== null)
      const earlier = await record()
      assert.doesNotMatch(second.output(), /Obtained leadership/)

      assert.equal(await first.kill('SIGTERM'), 0)
      await until('the second agent writes', async () => (await record()).Writer !== earlier.Writer)
      await untilChecks(`${ALIVE}: passing`, `${SAVING}: passing`)
      const later = await record()
      assert.deepEqual(later, { ...earlier, Writer: later.Writer })
      assert.deepEqual(filesIn(path('daemon')), [basename(earlier.LastSuccess!.Locations[0]!)])
      const local = Object.values(await client.must<Record<string, HealthCheck>>('GET', '/v1/agent/checks'))
      assert.ok(local.some(({ Name }) => Name === SAVING))
      if (kind === 'ours') {
        const [status] = await client.must<BackupStatus[]>('GET', '/v1/operator/backups')
        assert.deepEqual([status?.Source, status?.LastSuccess?.ID], ['snapshot-agent', earlier.LastSuccess!.ID])
        const operator = await tokenWith(client, 'operator', 'operator = "read"')
        assert.deepEqual(await client.must('GET', '/v1/operator/backups', undefined, operator), [])
      }
      assert.equal(await second.kill('SIGINT'), 0)
      await untilChecks()
    })

    test('an agent that keeps failing reports it and hands over, here to one that logs in', async (t) => {
      const key = newKey()
      const Config = { JWTValidationPubKeys: [key.pem], JWTSupportedAlgs: ['ES256'] }
      await client.must('PUT', '/v1/acl/auth-method', { Name: 'jwt', Type: 'jwt', Config })
      await client.must('PUT', '/v1/acl/role', { Name: 'backup', Policies: [{ Name: 'snapshot-agent' }] })
      await client.must('PUT', '/v1/acl/binding-rule', { AuthMethod: 'jwt', BindType: 'role', BindName: 'backup' })
      const jwt = await sign(key, { sub: 'backup', exp: Math.floor(Date.now() / 1000) + 3_600 })
      writeFileSync(path('jwt'), `${jwt}\n`)

      const failing = daemon(t, '-interval=1s', '-max-failures=2', `-local-path=${path('jwt')}/below`)
      await failing.printed(/Giving up leadership/)
      await until('the check has the reason', async () => {
        const local = Object.values(await client.must<Record<string, HealthCheck>>('GET', '/v1/agent/checks'))
        return local.some(({ Status, Output }) => Status !== 'passing' && /not a directory/.test(Output))
      })
      const login = ['-login-auth-method=jwt', `-login-bearer-token-file=${path('jwt')}`, '-token=invalid']
      const working = daemon(t, '-interval=1s', '-retain=2', `-local-path=${path('rotated')}`, ...login)
      await working.printed(/(Saved snapshot[\s\S]*){3}/)
      await untilChecks(`${ALIVE}: passing`, `${ALIVE}: passing`, `${SAVING}: passing`)
      const [, first] = /Saved snapshot: id=(\d+)/.exec(working.output())!
      assert.ok(!backupsIn(path('rotated')).includes(`consul-${first}.snap`))
      assert.deepEqual(await Promise.all([failing.kill('SIGTERM'), working.kill('SIGTERM')]), [0, 0])
      assert.deepEqual(await client.must('GET', '/v1/acl/tokens?authmethod=jwt'), [])
      assert.ok(!working.output().includes(jwt) && !failing.output().includes(token))
    })
  })
}
