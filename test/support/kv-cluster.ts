/** For the tests of the KV extensions: a durable server with a read worker and default deny, and a client agent. */
import { join } from 'node:path'
import { connect } from '../../src/api/index.ts'
import { run } from '../../src/cli/canned.suite.ts'
import { startAgent } from '../../src/index.ts'
import { startWorkerServer } from './read-workers.ts'
import { MANAGEMENT, PATIENT_GOSSIP } from './secured.ts'

export type KvCluster = Awaited<ReturnType<typeof startKvCluster>>

const TXN_OPS_MAX = 64

export async function startKvCluster({ workers = 1 } = {}) {
  const server = await startWorkerServer({ min: workers, max: workers }, PATIENT_GOSSIP)
  const { Member } = JSON.parse((await server.main('GET', '/v1/agent/self')).body)
  const client = await startAgent({
    log: () => {},
    config: {
      node_name: 'client',
      bind_addr: '127.0.0.1',
      data_dir: join(server.folder, 'client'),
      ...PATIENT_GOSSIP,
      retry_join: [`127.0.0.1:${Member.Port}`],
      ports: { http: 0, dns: -1, serf_lan: 0 },
      acl: { enabled: true, default_policy: 'deny', tokens: { agent: MANAGEMENT } },
    },
  })
  await client.ready
  const consul = connect({ address: client.http, token: MANAGEMENT })
  await server.until('the client agent reaches the server', async () => Boolean(await consul.kv.get('none')))
  let policies = 0

  return {
    server,
    /** The client agent's address. */
    address: client.http,
    /** A management client of the client agent. */
    consul,
    /** Runs `consul kv ARGS` against the client agent. */
    async cli(args: string[], token = MANAGEMENT) {
      const result = await run(['kv', ...args], { env: { CONSUL_HTTP_ADDR: client.http, CONSUL_HTTP_TOKEN: token } })
      return { ...result, out: Buffer.from(result.out, 'latin1').toString() }
    },
    async token(Rules: string, Description = '') {
      const policy = await consul.acl.policies.create({ Name: `policy-${++policies}`, Rules })
      const { AccessorID, SecretID } = await consul.acl.tokens.create({ Description, Policies: [{ ID: policy.ID }] })
      return { accessor: AccessorID, token: SecretID, policy }
    },
    /** Sets the keys in transactions of 64. */
    async fill(keys: readonly string[], value = 'v'): Promise<void> {
      const ops = keys.map((Key) => ({ KV: { Verb: 'set', Key, Value: btoa(value) } }))
      for (let at = 0; at < ops.length; at += TXN_OPS_MAX) await server.put('/v1/txn', ops.slice(at, at + TXN_OPS_MAX))
    },
    async stop() {
      await client.stop()
      await server.stop()
    },
  }
}
