/** Sends an enrolled server damaged copies of the requests that need no certificate. None may succeed or harm it. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seededRandom } from '../../../src/base/random.ts'
import { METHOD_CODECS } from '../../../src/wire/rpc/methods.ts'
import { encodeCall } from '../../../src/wire/rpc/rpc.ts'
import { EnrolledCluster } from '../../support/enrolled.ts'
import { host, joiner } from '../../support/joiner.ts'

const SEED = Number(process.env.PROCONSUL_FUZZ_SEED ?? 1)
const REQUESTS = 1_500
const ODD_VALUES = [
  '',
  '\0',
  '../x',
  '\ud800',
  '\n[ERROR] forged',
  'x'.repeat(5_000),
  '__proto__',
  'server',
  'server-1',
]

test('damaged requests before authentication', { timeout: 600_000 }, async (t) => {
  const cluster = new EnrolledCluster()
  t.after(() => cluster.stop())
  const server = await cluster.init()
  const token = await cluster.joinToken({ Role: 'server' })
  const { calls, request: valid } = await joiner(server.rpcAddress, token, 'node')
  const random = seededRandom(SEED)
  const pick = <T>(list: readonly T[]) => list[random.int(list.length)]!

  function damagedRequest(): Buffer {
    const method = pick(['Enrollment.Describe', 'Enrollment.Join', 'Enrollment.Refresh'] as const)
    const Voucher = pick([null, { JoinedAt: pick([0, -1, 2 ** 53 - 1]), Signature: pick(ODD_VALUES) }])
    const args = { ...valid, Datacenter: '', TokenSecret: '0'.repeat(64), Voucher }
    Object.assign(args, { [pick(['Node', 'Role', 'Credential', 'TokenID', 'TokenSecret'])]: pick(ODD_VALUES) })
    const bytes = Buffer.from(encodeCall(1, method, (w) => METHOD_CODECS[method].args.write(w, args as never)))
    for (let n = random.int(4); n > 0; n--) bytes[random.int(bytes.length)] = random.int(256)
    return random.int(8) === 0 ? bytes.subarray(0, random.int(bytes.length)) : bytes
  }

  let responses = ''
  for (let n = 0; n < REQUESTS; n++) {
    // Many addresses, so that the limit on failures does not shield the handlers.
    const plain = await host.dial({ host: '127.0.0.1', port: server.ports.server }, 10_000, `127.79.0.${1 + (n % 250)}`)
    const conn = await calls.tls.secureBootstrap(plain, 'dc1')
    await new Promise<void>((done) => {
      const finish = () => {
        conn.destroy()
        done()
      }
      const data = (chunk: Uint8Array) => {
        responses += Buffer.from(chunk).toString('latin1')
        finish()
      }
      conn.open({ data, end: finish, close: finish })
      conn.write(damagedRequest())
      conn.end()
    })
  }
  assert.match(responses, /the join token is wrong/)
  assert.match(responses, /does not know this node/)
  assert.ok(!responses.includes('PRIVATE KEY') && !responses.includes(server.keyring()[0]!))
  assert.doesNotMatch(server.process!.output(), /forged|TypeError|RangeError|admitted a node.*node=node/)
  assert.equal((await cluster.api().enrollment.nodes()).Nodes.length, 1)
  assert.equal((await (await joiner(server.rpcAddress, token, 'node')).join()).CAKeys.length, 1)
})
