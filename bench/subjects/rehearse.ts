/**
 * `npm run bench -- rehearse`: the time of `consul migrate rehearse` with its defaults, on 100,000 keys, 10,000
 * instances and 300 tokens in the Consul that REAL_CONSUL_1_16 names. It fails above five minutes.
 */
import assert from 'node:assert/strict'
import { startTestCluster } from '../../test/support/apply/cluster.ts'
import { runCommand } from '../../test/support/process.ts'
import { allowDns, instance } from '../../test/support/rehearsal.ts'

const [KEYS, INSTANCES, NODES, SERVICES, TOKENS] = [100_000, 10_000, 1000, 499, 300]
const TXN_OPS = 50
const SECONDS_MAX = 300
const Value = Buffer.alloc(100, 'x').toString('base64')

const cluster = await startTestCluster(process.env.REAL_CONSUL_1_16 ?? assert.fail('set REAL_CONSUL_1_16'))
try {
  const put = (path: string, body: unknown) => cluster.api('PUT', `/v1/${path}`, body)
  for (let at = 0; at < KEYS; at += TXN_OPS)
    await put(
      'txn',
      Array.from({ length: TXN_OPS }, (_, n) => ({ KV: { Verb: 'set', Key: `app/${at}/${n}`, Value } })),
    )
  for (let n = 0; n < INSTANCES; n++) {
    const node = n % NODES
    await put('catalog/register', { ...instance(node, `s${n % SERVICES}`), Address: `10.0.${node >> 8}.${node & 255}` })
  }
  for (let n = 0; n < TOKENS; n++) {
    await put('acl/token', { ServiceIdentities: [{ ServiceName: `s${n}` }] })
    await put('config', {
      Kind: 'service-intentions',
      Name: `s${n}`,
      Sources: [{ Name: `s${n + 1}`, Action: 'allow' }],
    })
  }
  await allowDns(cluster)
  const start = performance.now()
  const args = ['migrate', 'rehearse', `-http-addr=127.0.0.1:${cluster.agent.ports.http}`]
  const { code, stdout, stderr } = await runCommand(args, { env: cluster.env })
  const seconds = Math.round((performance.now() - start) / 1000)
  console.log(`${stdout}${stderr}\nThe rehearsal took ${seconds} s; the target is ${SECONDS_MAX} s.`)
  process.exitCode = code === 0 && seconds <= SECONDS_MAX ? 0 : 1
} finally {
  await cluster.stop()
}
