/** Tests the typed client against Consul, and together with Consul's `lock` command. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { connect } from '../../../src/api/index.ts'
import { clientSuite } from '../../e2e/library/client.suite.ts'
import { healingSuite } from '../../e2e/library/healing.suite.ts'
import { tokensSuite } from '../../e2e/library/tokens.suite.ts'
import { startAgentProcess } from '../../support/process.ts'
import { NO_CONSUL, realConsul } from '../../support/real-consul.ts'

const run = promisify(execFile)
const real = realConsul()

clientSuite('Consul', { command: real, skip: NO_CONSUL })
healingSuite(process.env.REAL_CONSUL_1_16 === undefined ? '1.8.7' : '1.16.4')
tokensSuite('1.16.4')

for (const [name, command] of Object.entries({ Proconsul: undefined, Consul: real })) {
  test(`on ${name}, the client's locks exclude those of \`consul lock\``, { skip: NO_CONSUL }, async (t) => {
    const agent = await startAgentProcess(['-dev', '-node=x', '-log-level=err'], { command })
    t.after(() => agent.kill())
    const consul = connect({ address: `http://127.0.0.1:${agent.ports.http}` })
    const address = `-http-addr=127.0.0.1:${agent.ports.http}`
    const held = await consul.lock('both/.lock')
    const tried = run(real!, ['lock', address, '-try=1s', 'both', 'echo had it'])
    await assert.rejects(tried)
    await held!.release()
    const { stdout } = await run(real!, ['lock', address, '-try=30s', 'both', 'echo had it'])
    assert.match(stdout, /had it/)
  })
}
