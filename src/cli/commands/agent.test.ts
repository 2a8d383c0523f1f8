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
  test('a misspelled flag gets a suggestion', async () => {
    assert.match((await run(['agent', '-datadir=x'])).err, /: -datadir\nDid you mean -data-dir\?\n$/)
  })
  test('an invalid gossip key', async () => {
    assert.match((await run(['agent', '-dev', '-encrypt=YWJj'])).err, /\nHint: set encrypt to the key that/)
  })
  test('characters from a word processor are named', async () => {
    const texts = {
      'node_name = “a”': /illegal char: U\+201[CD] is a typographic quote; replace/,
      'node_name = "a”': /literal not terminated: U\+201D is a typographic quote/,
      'node_name\u00a0= "a"': /At 1:10: illegal char: U\+00A0 is a no-break space/,
      '{“node_name”: "a"}': /U\+201C is a typographic quote/,
    }
    for (const [text, message] of Object.entries(texts)) {
      assert.match((await run(['agent', '-dev', `-hcl=${text}`])).err, message)
    }
    assert.match((await run(['kv', 'import', '[{“key”: "a"}]'])).err, /U\+201C is a typographic quote.*\(line 1\)/)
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
    assert.match(err, /^==> data_dir cannot be empty\nHint: pass -data-dir=PATH/)
  })
})
