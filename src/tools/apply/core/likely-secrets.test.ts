import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isLikelySecret } from './likely-secrets.ts'

test('a password is recognized in UTF-8 and UTF-16, with and without a byte-order mark', () => {
  for (const text of ['db.password = hunter2x', '\ufeffdb.password = hunter2x']) {
    for (const value of [Buffer.from(text), Buffer.from(text, 'utf16le'), Buffer.from(text, 'utf16le').swap16()])
      assert.ok(isLikelySecret({ kind: 'key', id: '', name: 'app.ini', value, flags: 0n }), value.toString('hex'))
  }
})
