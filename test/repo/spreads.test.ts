/** Keeps long lists of fields visible: `{ ...{ a, b }, c }` only hides them from the formatter. */
import assert from 'node:assert/strict'
import { globSync, readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { test } from 'node:test'

const ROOT = resolve(import.meta.dirname, '../..')

/** JSX writes `{...{` without a space, which passes props by name, and is not matched. */
const SPREAD_LITERAL = /\s\.\.\.\(?\{/

test('no object literal is spread into another', () => {
  const spreading = globSync('{src,test,ui,bench,scripts,examples}/**/*.{ts,tsx}', { cwd: ROOT })
    .filter((file) => join(ROOT, file) !== import.meta.filename && !file.includes('node_modules'))
    .filter((file) => SPREAD_LITERAL.test(readFileSync(join(ROOT, file), 'utf8')))
  assert.deepEqual(spreading, [])
})
