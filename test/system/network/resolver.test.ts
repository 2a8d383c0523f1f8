/** Lookups that get no thread have the outcome that glibc gives. `FUZZ_SEED` selects other configurations. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { suite, test } from 'node:test'
import { promisify } from 'node:util'
import { namespacesUnavailable } from '../../support/namespaces.ts'

const CONFIGURATIONS = 8
const PROGRAM = join(import.meta.dirname, 'resolver-differential.ts')

suite("name resolution agrees with the system's", { skip: namespacesUnavailable(), concurrency: 2 }, () => {
  for (let i = 0; i < CONFIGURATIONS; i++) {
    const seed = `${process.env.FUZZ_SEED ?? 1}.${i}`
    test(`seed ${seed}`, async (t) => {
      const folder = mkdtempSync(join(tmpdir(), 'proconsul-resolver-'))
      t.after(() => rmSync(folder, { recursive: true }))
      const command = ['sh', '-c', 'ip link set lo up && exec "$@"', 'sh', process.execPath, PROGRAM, folder, seed]
      const env = { PATH: process.env.PATH, UV_THREADPOOL_SIZE: '128' }
      const { stdout } = await promisify(execFile)('unshare', ['--net', '--mount', ...command], {
        env,
        timeout: 120_000,
      })
      const { conf, outcomes } = JSON.parse(stdout) as { conf: string; outcomes: Record<string, string>[] }
      const different = outcomes.filter(({ expected, actual }) => expected !== actual)
      assert.equal(different.length, 0, `${conf}\n${different.map((each) => JSON.stringify(each)).join('\n')}`)
      assert.ok(outcomes.some(({ expected }) => expected!.startsWith('10.0.0.')))
    })
  }
})
