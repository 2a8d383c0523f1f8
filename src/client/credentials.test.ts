import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { readFolder, readToken, tokenOrSource } from './credentials.ts'

test('tokens and certificates may be saved as Notepad and PowerShell do', (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-credentials-'))
  t.after(() => rmSync(folder, { recursive: true }))
  const tokenFile = join(folder, 'token')
  for (const encoding of ['utf8', 'utf16le'] as const) {
    writeFileSync(tokenFile, '\ufeffsecret\r\n', encoding)
    assert.equal(readToken({ tokenFile }, {}), 'secret')
    assert.deepEqual(readFolder(folder), ['secret\r\n'])
  }
})

test('text that cannot be a token is refused with its remedy, and is not quoted', (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-credentials-'))
  t.after(() => rmSync(folder, { recursive: true }))
  const tokenFile = join(folder, 'token')
  const refused = (pattern: RegExp) => (error: Error) => pattern.test(error.message) && !error.message.includes('s3cr')
  assert.throws(() => readToken({}, { CONSUL_HTTP_TOKEN: 's3cr\r' }), refused(/^CONSUL_HTTP_TOKEN ends in a carriage/))
  assert.throws(() => readToken({ token: '“s3cr”' }, {}), refused(/^the token has an invisible or typographic/))
  const files = {
    'AccessorID:       a\nSecretID:         s3cr\n': /keep only the value after SecretID/,
    '{"AccessorID":"a","SecretID":"s3cr"}': /keep only the value after SecretID/,
    's3cr\r\ns3cr\r\n': /token has a line break/,
  }
  for (const [content, pattern] of Object.entries(files)) {
    writeFileSync(tokenFile, content)
    assert.throws(() => readToken({ tokenFile }, {}), refused(pattern))
  }

  writeFileSync(tokenFile, '\n')
  const warnings: string[] = []
  const warn = (line: string) => void warnings.push(line)
  assert.equal(readToken({ tokenFile, warn }, {}), undefined)
  assert.equal(readToken({ tokenFile, warn }, { CONSUL_HTTP_TOKEN: 'other' }), 'other')
  assert.match(warnings.join('\n'), /is empty, so no token is sent.*\n.*is empty, so it is ignored/)
})

test('a token file is followed, and its last token stays while it is missing, empty, invalid or no file', (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'proconsul-credentials-'))
  t.after(() => rmSync(folder, { recursive: true }))
  const file = join(folder, 'token')
  const warnings: string[] = []
  writeFileSync(file, 'one')
  const source = tokenOrSource({ warn: (line) => warnings.push(line) }, { CONSUL_HTTP_TOKEN_FILE: file })
  assert.ok(typeof source === 'function')
  const after = (change: () => void) => {
    change()
    return source({})
  }
  const tokens = [
    after(() => writeFileSync(file, 'two\n')),
    after(() => writeFileSync(file, '')),
    after(() => writeFileSync(file, 's3cr\ns3cr')),
    after(() => {}),
    after(() => rmSync(file)),
    // Reading it would block.
    after(() => execFileSync('mkfifo', [file])),
  ]
  assert.deepEqual(tokens, Array(6).fill('two'))
  assert.match(
    warnings.join('\n'),
    /^Warning: the previous token stays in use: .* has a line break: keep only the SecretID$/,
  )
  assert.throws(() => tokenOrSource({ token: () => 'a', tokenFile: file }, {}), /either a function/)
})
