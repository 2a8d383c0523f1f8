/** Errors of `consul agent` before the agent starts. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { run } from '../canned.suite.ts'

suite('startup errors', () => {
  test('an unknown flag prints the flags and repeats the error below them', async () => {
    const { code, out, err } = await run(['agent', '-bogus'])
    assert.deepEqual([code, out], [1, ''])
    assert.ok(err.startsWith('flag provided but not defined: -bogus\nUsage:\n  -advertise value\n    \t'))
    assert.ok(err.endsWith('\n==> error parsing flags: flag provided but not defined: -bogus\n'))
  })
  test('an invalid flag value', async () => {
    const { code, err } = await run(['agent', '-dev=maybe'])
    assert.equal(code, 1)
    assert.match(err, /^invalid boolean value "maybe" for -dev: /)
  })
  test('extra arguments', async () => {
    const result = await run(['agent', '-dev', 'a', 'b'])
    assert.deepEqual(result, { code: 1, out: '', err: '==> Unexpected extra arguments: [a b]\n' })
  })
  test('no data directory', async () => {
    const { code, out, err } = await run(['agent', '-server', '-bootstrap', '-bind=127.0.0.1'])
    assert.deepEqual([code, out], [1, ''])
    assert.match(err, /^==> data_dir cannot be empty\n/)
  })
})
