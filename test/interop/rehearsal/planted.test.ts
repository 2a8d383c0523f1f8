/**
 * Against Consul, `consul migrate rehearse` only reads. It finds each difference that is planted in our handlers,
 * although neighboring rows have changed since the snapshot.
 */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { startTestCluster, type TestCluster } from '../../support/apply/cluster.ts'
import { ROOT, realConsul, runCommand, settled, startAgentProcess } from '../../support/process.ts'
import { missingConsul, NO_CONSUL_1_16 } from '../../support/real-consul.ts'
import { assertOnlyReads, FAST, instance, SECRET, saveAndChange, writeSmallState } from '../../support/rehearsal.ts'
import { PLANTED } from './planted.ts'

const NODE_ARGS = [
  '--conditions=proconsul-source',
  `--import=${import.meta.resolve('./planted.ts')}`,
  join(ROOT, 'src/main/main.ts'),
]

suite('a rehearsal against Consul 1.16.4', { skip: NO_CONSUL_1_16 }, () => {
  let cluster: TestCluster
  let snapshot: string
  before(async () => {
    cluster = await startTestCluster(process.env.REAL_CONSUL_1_16)
    await writeSmallState(cluster)
    snapshot = await saveAndChange(cluster)
  })
  after(() => cluster.stop())

  test('sends nothing that changes state, and finds nothing unless it is planted', async () => {
    await assertOnlyReads(cluster)
    assert.ok((await assertOnlyReads(cluster, snapshot)).Answers.Changed > 0)
  })

  for (const [name, [, , , reported]] of Object.entries(PLANTED)) {
    test(`finds that ${name}`, async () => {
      const options = { command: process.execPath, env: { ...cluster.env, PLANTED: name } }
      const { code, stdout, stderr } = await runCommand([...NODE_ARGS, ...FAST, '-format=json', snapshot], options)
      assert.equal(code, 2, stderr)
      assert.ok(stdout.includes(reported), JSON.stringify(JSON.parse(stdout).Findings))
      assert.ok(!(stdout + stderr).includes(SECRET))
    })
  }
})

for (const version of ['1.8.7', '1.16.4'] as const) {
  for (const hasMesh of [true, false]) {
    test(`Consul ${version} without ACLs passes, with connect.enabled = ${hasMesh}`, {
      skip: missingConsul(version),
      timeout: 120_000,
    }, async (t) => {
      const command = version === '1.8.7' ? realConsul() : process.env.REAL_CONSUL_1_16
      const agent = await startAgentProcess(['-dev', '-node=x', `-hcl=connect { enabled = ${hasMesh} }`], { command })
      t.after(() => agent.kill())
      await settled(agent)
      await agent.http('PUT', '/v1/catalog/register', JSON.stringify(instance(1, 'web')))
      const { code, stdout, stderr } = await runCommand([...FAST, `-http-addr=127.0.0.1:${agent.ports.http}`])
      assert.equal(code, 0, stdout + stderr)
    })
  }
}
