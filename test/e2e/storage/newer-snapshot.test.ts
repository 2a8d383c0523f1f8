/** Restoring a snapshot from a newer Consul version: unknown data is reported, preserved and written back. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { writeArchive } from '../../../src/wire/archive/archive.ts'
import { LATER_KIND, laterState } from '../../../src/wire/archive/newer-version.testing.ts'
import { decodeMeta } from '../../../src/wire/archive/snapshot-meta.ts'
import { NEWER } from '../../../src/wire/archive/states.testing.ts'
import { runCommand, startAgentProcess } from '../../support/process.ts'

const folder = mkdtempSync(join(tmpdir(), 'proconsul-later-'))
after(() => rmSync(folder, { recursive: true, force: true }))

async function laterArchive(): Promise<string> {
  const state = laterState(NEWER['state.bin']!)
  async function* chunks() {
    yield state
  }
  const parts: Uint8Array[] = []
  const meta = decodeMeta(NEWER['meta.json']!)
  for await (const part of writeArchive({ meta, size: state.length, state: chunks(), now: 0 })) parts.push(part.slice())
  const file = join(folder, 'later.snap')
  writeFileSync(file, Buffer.concat(parts))
  return file
}

test('data from a newer version is reported before the restore, and can be listed, saved again and deleted', async () => {
  const file = await laterArchive()
  const agent = await startAgentProcess(['-dev', '-log-level=warn'])
  try {
    const cli = async (...args: string[]) => {
      const env = { CONSUL_HTTP_ADDR: `127.0.0.1:${agent.ports.http}` }
      const { code, stdout, stderr } = await runCommand(args, { env })
      assert.equal(code, 0, `${args.join(' ')}: ${stderr}`)
      return { stdout, stderr }
    }
    const report =
      /ignored by this version:\n Type +What +Count\n.* Register +LaterField +\d+\n.* ConfigEntry +kind rate-limit +1\n.* Unknown\(51\) +all of it +2\n/s
    assert.match((await cli('snapshot', 'inspect', file)).stdout, report)

    const { stdout, stderr } = await cli('snapshot', 'restore', file)
    assert.equal(stdout, 'Restored snapshot\n')
    assert.match(stderr, /^Preserved but ignored by this version: 1 Unknown\(50\), .*kind rate-limit in 1 ConfigEntry/)
    assert.match(agent.output(), /snapshot contains data that this version stores but does not use: what=.*rate-limit/)

    const Limits = [{ Per: 's', Reads: 100 }]
    const entry = { Kind: LATER_KIND, Name: 'all', Limits, CreateIndex: 7, ModifyIndex: 8 }
    assert.deepEqual(JSON.parse((await agent.http('GET', `/v1/config/${LATER_KIND}`)).body), [entry])
    assert.deepEqual(JSON.parse((await cli('config', 'read', '-kind', LATER_KIND, '-name', 'all')).stdout), entry)
    assert.equal((await cli('config', 'list', '-kind', LATER_KIND)).stdout, 'all\n')
    assert.match((await agent.http('PUT', '/v1/config', JSON.stringify(entry))).body, /invalid config entry kind/)

    const again = join(folder, 'again.snap')
    await cli('snapshot', 'save', again)
    assert.match((await cli('snapshot', 'inspect', again)).stdout, report)

    await cli('config', 'delete', '-kind', LATER_KIND, '-name', 'all')
    const deleted = await agent.http('DELETE', `/v1/config/${LATER_KIND}/all`)
    assert.deepEqual([deleted.status, deleted.body.trim()], [400, `invalid config entry kind: ${LATER_KIND}`])
  } finally {
    await agent.kill()
  }
})
