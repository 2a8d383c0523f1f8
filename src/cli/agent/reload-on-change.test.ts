import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { reloadOnChange } from './reload-on-change.ts'

suite('reloadOnChange', () => {
  let folder = ''
  before(() => {
    folder = mkdtempSync(join(tmpdir(), 'proconsul-changes-'))
  })
  after(() => rmSync(folder, { recursive: true }))

  /** Starts a watcher whose polls are triggered by the test. */
  function watch(...paths: string[]) {
    let changes = 0
    let waiting = Promise.withResolvers<() => void>()
    const stop = reloadOnChange({
      paths: () => paths,
      isWatched: (_folder, _name, target) => !target.endsWith('.log'),
      changed: () => {
        changes += 1
      },
      after(_, run) {
        waiting.resolve(run)
        return () => {}
      },
    })
    const look = async () => {
      const run = await waiting.promise
      waiting = Promise.withResolvers()
      run()
      await waiting.promise
      return changes
    }
    return { look, stop }
  }

  test('reports added, changed and deleted files and a swapped symlink once they are stable', async () => {
    const conf = join(folder, 'conf')
    const single = join(folder, 'one.json')
    mkdirSync(conf)
    writeFileSync(single, '{}')
    const { look, stop } = watch(conf, single)
    assert.equal(await look(), 0)
    const steps = [
      () => writeFileSync(join(conf, 'a.hcl'), ''),
      () => writeFileSync(join(conf, 'a.hcl'), 'x'),
      () => writeFileSync(single, '{ }'),
      () => rmSync(single),
      () => {
        mkdirSync(join(folder, 'next'))
        writeFileSync(join(folder, 'next/a.hcl'), 'x')
        renameSync(conf, join(folder, 'old'))
        symlinkSync('next', conf)
      },
    ]
    for (const [done, step] of steps.entries()) {
      step()
      assert.equal(await look(), done)
      assert.equal(await look(), done + 1)
      assert.equal(await look(), done + 1)
    }
    stop()
  })

  test('a busy log file or subdirectory neither causes nor prevents a reload', async () => {
    const conf = mkdtempSync(join(folder, 'busy-'))
    mkdirSync(join(conf, 'data'))
    const { look, stop } = watch(conf)
    const seen = [await look()]
    for (let step = 0; step < 4; step++) {
      writeFileSync(join(conf, 'consul.log'), 'x'.repeat(step))
      writeFileSync(join(conf, 'data', String(step)), '')
      if (step === 2) writeFileSync(join(conf, 'a.hcl'), '')
      seen.push(await look())
      if (step === 0) seen.push(await look())
    }
    assert.deepEqual(seen, [0, 0, 0, 0, 0, 1])
    stop()
  })
})
