/** Keeps long functions rare. A closure that holds state for many inner functions should be a class. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { copyFileSync, globSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import { test } from 'node:test'

const ROOT = resolve(import.meta.dirname, '../..')
const BIOME = join(ROOT, 'node_modules/@biomejs/biome/bin/biome')

const LONG_LINES = 100
const LONG_FUNCTIONS_MAX = 20
const LINES_MAX = 200

const RULE = { level: 'error', options: { maxLines: LONG_LINES, skipBlankLines: false } }
const CONFIG = { linter: { rules: { preset: 'none', complexity: { noExcessiveLinesPerFunction: RULE } } } }
const REPORTED = /file=([^,]*),line=(\d+).*too many lines \((\d+)\)/g
/** Must be reported, or else Biome did not run or has changed its message. */
const SAMPLE = `export function sample() {\n${'  sample()\n'.repeat(LONG_LINES + 1)}}\n`

test(`at most ${LONG_FUNCTIONS_MAX} functions exceed ${LONG_LINES} lines, and none ${LINES_MAX}`, (t) => {
  // A copy, because Biome takes its rules from the configuration beside the files.
  const cwd = mkdtempSync(join(tmpdir(), 'function-length-'))
  t.after(() => rmSync(cwd, { recursive: true }))
  writeFileSync(join(cwd, 'biome.json'), JSON.stringify(CONFIG))
  writeFileSync(join(cwd, 'sample.ts'), SAMPLE)
  for (const file of globSync('src/**/*.ts', { cwd: ROOT, exclude: ['**/*.test.ts', '**/testdata/**'] })) {
    mkdirSync(dirname(join(cwd, file)), { recursive: true })
    copyFileSync(join(ROOT, file), join(cwd, file))
  }

  const args = [BIOME, 'lint', '--max-diagnostics=none', '--reporter=github', 'sample.ts', 'src']
  const { stdout, stderr } = spawnSync(process.execPath, args, { cwd, encoding: 'utf8' })
  const reported = [...stdout.matchAll(REPORTED)].map(([, file, line, lines]) => ({
    at: `${file}:${line}`.replace(`${cwd}/`, ''),
    lines: Number(lines),
  }))
  const long = reported.filter(({ at }) => !at.endsWith('sample.ts:1'))
  assert.equal(reported.length - long.length, 1, `Biome did not report the sample: ${stderr}`)

  assert.deepEqual(
    long.filter(({ lines }) => lines > LINES_MAX),
    [],
  )
  assert.ok(long.length <= LONG_FUNCTIONS_MAX, `too many long functions:\n${long.map(({ at }) => at).join('\n')}`)
})
