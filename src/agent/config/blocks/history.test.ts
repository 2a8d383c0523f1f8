import assert from 'node:assert/strict'
import { test } from 'node:test'
import { load } from '../build.testing.ts'

test('one proconsul block can have several notify blocks', () => {
  const text = `data_dir = "/d"
    server = true
    proconsul {
      notify "a" { url = "http://a" }
      notify "b" { url = "http://b" }
    }`
  const { config } = load({ args: ['-config-file=a.hcl'], files: { 'a.hcl': text } })
  assert.deepEqual(
    config.notify.map(({ name }) => name),
    ['a', 'b'],
  )
})
