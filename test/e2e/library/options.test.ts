/** `startAgent` acts on every option and setting, or says that it does not. */
import assert from 'node:assert/strict'
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { type AgentOptions, startAgent } from 'proconsul'
import { startTestAgent } from 'proconsul/testing'

const folder = mkdtempSync(join(tmpdir(), 'proconsul-options-'))
after(() => rmSync(folder, { recursive: true, force: true }))
const config = { bind_addr: '127.0.0.1', ports: { http: 0, dns: 0, server: 0, serf_lan: 0, serf_wan: 0 } }
const startAndStop = async (options: AgentOptions, start = startAgent) => (await start({ config, ...options })).stop()

function dataDirInFile(): { dir: string; args: string[] } {
  const dir = mkdtempSync(join(folder, 'data-'))
  writeFileSync(`${dir}.json`, JSON.stringify({ data_dir: dir }))
  return { dir, args: [`-config-file=${dir}.json`] }
}

test('a data directory from a flag or a file is used', async () => {
  const byFlag = mkdtempSync(join(folder, 'data-'))
  for (const { dir, args } of [{ dir: byFlag, args: [`-data-dir=${byFlag}`] }, dataDirInFile()]) {
    await startAndStop({ args })
    assert.ok(readdirSync(dir).includes('node-id'), args.join(' '))
  }
  await assert.rejects(startAndStop({ args: ['-data-dir='] }), /data_dir/)
})

test('a test agent stays out of the data directory of a file', async () => {
  const { dir, args } = dataDirInFile()
  await startAndStop({ args }, startTestAgent)
  assert.deepEqual(readdirSync(dir), [])
})

test('an unknown option is refused, and a setting of the command gets a warning', async (t) => {
  await assert.rejects(startAndStop({ dataDir: folder } as AgentOptions), /unknown option "dataDir"/)
  const warn = t.mock.method(process, 'emitWarning', () => {})
  await startAndStop({ args: [`-pid-file=${join(folder, 'pid')}`] })
  assert.match(String(warn.mock.calls[0]?.arguments[0]), /ignores pid_file/)
})
