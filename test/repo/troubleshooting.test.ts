/** Checks that the source has every message that the troubleshooting guide quotes. */
import assert from 'node:assert/strict'
import { globSync } from 'node:fs'
import { test } from 'node:test'
import { readPage } from '../support/pages.ts'
import { ROOT } from '../support/process.ts'
import { patternOf, QUOTES } from '../support/troubleshooting.ts'

test('every message in the troubleshooting guide is in the source', () => {
  const code = globSync('src/**/*.ts', { cwd: ROOT })
    .filter((file) => !/\.(test|suite|testing)\.ts$/.test(file))
    .flatMap((file) => readPage(file).split('\n'))
    .filter((line) => !/^\s*(\/\/|\/?\*)/.test(line))
    .join('\n')
  assert.ok(QUOTES.length > 40)
  assert.deepEqual(
    QUOTES.filter((quote) => !patternOf(quote).test(code)),
    [],
  )
})
