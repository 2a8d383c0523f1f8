/** Cached bodies are compressed once and others every time; both decompress to the original. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { gunzipSync } from 'node:zlib'
import { cachedBody, compressedBody } from './cached-body.ts'

// Long bodies are compressed asynchronously.
for (const text of ['{"a":["é"]}', 'x'.repeat(100_000)]) {
  test(`a cached body of ${text.length} characters is compressed once`, async () => {
    const body = cachedBody(text)
    assert.equal(Buffer.from(body).toString(), text)
    const compressed = await compressedBody(body)
    assert.equal(gunzipSync(compressed).toString(), text)
    assert.equal(await compressedBody(body), compressed)
  })

  test(`an uncached body of ${text.length} characters is compressed every time`, async () => {
    const body = Buffer.from(text)
    const [one, other] = [await compressedBody(body), await compressedBody(body)]
    assert.notEqual(one, other)
    assert.equal(gunzipSync(one).toString(), text)
    assert.equal(gunzipSync(await compressedBody(text)).toString(), text)
  })
}
