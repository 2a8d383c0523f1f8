/** ACL bootstrap, and the bootstrap reset for an operator who has lost all tokens. */
import assert from 'node:assert/strict'
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { run } from '../../../src/cli/canned.suite.ts'
import { type AgentProcess, startAgentProcess } from '../../support/process.ts'

const SECRET = '11111111-2222-4333-8444-555555555555'

suite('ACL bootstrap', () => {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-bootstrap-'))
  const reset = join(folder, 'acl-bootstrap-reset')
  let agent: AgentProcess

  before(async () => {
    const args = ['-server', '-bootstrap', '-bind=127.0.0.1', `-data-dir=${folder}`]
    agent = await startAgentProcess([...args, '-hcl=acl { enabled = true }'])
  })
  after(async () => {
    await agent?.kill()
    rmSync(folder, { recursive: true, force: true })
  })

  const bootstrap = async (...args: string[]) =>
    run(['acl', 'bootstrap', ...args], { env: { CONSUL_HTTP_ADDR: `127.0.0.1:${agent.ports.http}` } })

  test('refuses a secret that is no UUID', async () => {
    const file = join(folder, 'weak')
    writeFileSync(file, 'password')
    assert.match((await bootstrap(file)).err, /uuid string is wrong length/)
  })

  test('accepts a secret from a file with a BOM and CRLF', async () => {
    const file = join(folder, 'secret')
    writeFileSync(file, `\ufeff${SECRET}\r\n`)
    const { code, out } = await bootstrap(file)
    assert.equal(code, 0)
    assert.match(out, new RegExp(`^SecretID: +${SECRET}$`, 'm'))
  })

  test('works once, and again after the reset index is written to the data directory', async () => {
    const refused = await bootstrap()
    assert.equal(refused.code, 1)
    const index = Number(/reset index: (\d+)/.exec(refused.err)![1])
    writeFileSync(reset, String(index + 1))
    assert.match((await bootstrap()).err, new RegExp(`specified ${index + 1}, reset index: ${index}`))
    // As PowerShell's `>` writes it.
    writeFileSync(reset, `\ufeff${index}\r\n`, 'utf16le')
    assert.equal((await bootstrap()).code, 0)
    assert.equal(existsSync(reset), false, 'the reset file is single-use')
    assert.equal((await bootstrap()).code, 1)
  })
})
