import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { checkDataDir } from './data-dir.ts'
import { TESTED_CONSUL } from './finding.ts'

test('names the tokens that Consul would ignore, which it does not under enable_token_persistence', async (t) => {
  const dataDir = mkdtempSync(join(tmpdir(), 'proconsul-rollback-'))
  t.after(() => rmSync(dataDir, { recursive: true }))
  const subjectsWith = async (tokens: object) => {
    writeFileSync(join(dataDir, 'acl-tokens.json'), JSON.stringify(tokens))
    const { findings } = await checkDataDir({ dataDir, consul: TESTED_CONSUL, skipsPorts: false })
    return findings.map(({ subject }) => subject).join()
  }
  assert.match(await subjectsWith({ agent: 'a', proconsul_replaces: { agent: 'digest' } }), /set-agent-token/)
  assert.equal(await subjectsWith({ agent: 'a' }), '')
})
