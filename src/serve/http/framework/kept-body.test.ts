/** Kept bodies are compressed once, others each time, and both say what was put in. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { gunzipSync } from 'node:zlib'
import { compressedBody, keptBody } from './kept-body.ts'

// Long ones are compressed elsewhere, and come later.
for (const text of ['{"a":["é"]}', 'x'.repeat(100_000)]) {
  test(`a kept body of ${text.length} characters is compressed once`, async () => {
    const body = keptBody(text)
    assert.equal(Buffer.from(body).toString(), text)
    const compressed = await compressedBody(body)
    assert.equal(gunzipSync(compressed).toString(), text)
    assert.equal(await compressedBody(body), compressed)
  })

  test(`any other of ${text.length} characters is compressed anew`, async () => {
    const body = Buffer.from(text)
    const [one, other] = [await compressedBody(body), await compressedBody(body)]
    assert.notEqual(one, other)
    assert.equal(gunzipSync(one).toString(), text)
    assert.equal(gunzipSync(await compressedBody(text)).toString(), text)
  })
}
