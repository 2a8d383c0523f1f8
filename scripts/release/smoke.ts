/** The checks of an unpacked artifact. test/system/packages has the thorough ones. */
import assert from 'node:assert/strict'
import { Resolver } from 'node:dns/promises'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { runCommand, startAgentProcess } from '../../test/support/process.ts'
import { makeUntil } from '../../test/support/until.ts'
import { MANIFEST } from '../package/platforms.ts'

const TIMEOUT_MS = 60_000

/** @param headings how the line before each notice starts */
export function checkNotices(path: string, headings: readonly string[]): void {
  const text = readFileSync(path, 'utf8')
  const missing = headings.filter((heading) => !text.includes(`=\n${heading}`))
  assert.ok(missing.length === 0, `licence notices are missing: ${missing.join(' ')}`)
}

/** Starts a server with its data in `folder`, and uses its command line, HTTP API, DNS, CA and web UI. */
export async function smokeTest(command: string, folder: string): Promise<void> {
  const env = { HOME: folder, XDG_CACHE_HOME: folder }
  async function run(args: string[]): Promise<string> {
    const { code, stdout, stderr } = await runCommand(args, { command, env })
    assert.equal(code, 0, `consul ${args.join(' ')}: ${stderr}`)
    return stdout
  }
  assert.ok((await run(['version'])).includes(MANIFEST.version), `the command is not version ${MANIFEST.version}`)
  assert.match(await run(['help', 'guides/ports']), /^# Ports/)
  const flags = ['-server', '-bootstrap', '-bind=127.0.0.1', '-node=smoke', '-ui', '-grpc-tls-port=-1']
  const agent = await startAgentProcess([...flags, `-data-dir=${join(folder, 'smoke')}`], { command, env })
  try {
    const address = `http://127.0.0.1:${agent.ports.http}`
    const get = async (path: string) =>
      (await fetch(address + path, { signal: AbortSignal.timeout(TIMEOUT_MS) })).text()
    const until = makeUntil(TIMEOUT_MS, agent.output)
    await until('the node', async () => (await get('/v1/catalog/nodes?filter=Node+matches+sm')).includes('"smoke"'))
    await until('a certificate', async () => (await get('/v1/agent/connect/ca/leaf/web')).includes('BEGIN CERTIFICATE'))
    await run(['kv', 'put', `-http-addr=${address}`, 'key', 'value'])
    assert.equal(await get('/v1/kv/key?raw'), 'value')
    assert.match(await get('/ui/'), /<script/)
    const resolver = new Resolver()
    resolver.setServers([`127.0.0.1:${agent.ports.dns}`])
    assert.deepEqual(await resolver.resolve4('smoke.node.consul'), ['127.0.0.1'])
  } finally {
    await agent.kill()
  }
}
