/** Values are accepted as applications read them, however they were saved. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { syntaxProblem } from './syntax.ts'

/** The key, its value, and the line of its mistake if it has one. */
const CASES: [string, string, number?][] = [
  ['a.json', '// head\n{ "url": "http://a/*", /* b\n */ "c": [1,], "d": "\\",]", } // end'],
  ['shop/appsettings.Production.json', '{ "a": 1,\n}'],
  ['a.json', '{ "url": "http://a",\n}', 2],
  ['a.json', '/* a\nb */ {\n"a" 1 }', 3],
  ['a.json', '{}\n/* open', 2],
  ['appsettings.json', '[,]', 1],
  ['a.yml', 'a: &a {x: 1}\nb: &b {y: 1}\nc:\n  <<: *a\n  <<: *b\n'],
  ['a.yml', 'a:\n  b: [\n    1,\n]\n  c: {\nd: [\n2\n]}\n  e: |\n    text\n'],
  ['a.yml', 'a:\n  b: "one\ntwo"#note\n  c: !Ref d\n---\n1.1: a\n1.10: b\n"1.1": c\n'],
  ['a.yml', 'a:\n  b: 1\n  "b": 2\n', 3],
  ['a.yml', 'a: 1\nb: [1, 2', 2],
  ['a.yml', 'a: &a 1\nb: *c\nc: &c 2\n', 2],
  ['a.yml', '&k a: &v [1]\nb: *k\n---\nc: *v\n'],
  ['a.yml', 'a:\n\tb: 1\n', 2],
]

const lineOf = (name: string, value: Uint8Array) => syntaxProblem({ kind: 'key', id: '', name, value, flags: 0n })?.line

for (const [name, text, line] of CASES) {
  test(`${name} with ${JSON.stringify(text)} is ${line ? 'refused' : 'accepted'}`, () => {
    const windows = `\ufeff${text.replaceAll('\n', '\r\n')}`
    for (const value of [Buffer.from(text), Buffer.from(windows), Buffer.from(windows, 'utf16le')])
      assert.equal(lineOf(name, value), line)
  })
}

test('a pointer of Git LFS, or a locked file of git-crypt, is not taken for the value', () => {
  assert.equal(lineOf('password', Buffer.from('\0GITCRYPT\0x')), 1)
  assert.equal(lineOf('logo', Buffer.from('version https://git-lfs.github.com/spec/v1\noid sha256:4d7a\nsize 9\n')), 1)
})
