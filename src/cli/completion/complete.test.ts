/** Tests the completion candidates for partial command lines. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { command, group } from '../command.ts'
import { boolFlag, stringFlag } from '../flag-kinds.ts'
import { type Commands, complete, type Find, startingWith } from './complete.ts'
import { asShellWord, splitLine } from './line.ts'

const run = async () => 0
const COMMANDS = {
  kv: group('consul kv <subcommand>', ''),
  'kv get': command({
    usage: '',
    about: '',
    flags: [
      boolFlag('keys', ''),
      stringFlag('separator', ''),
      stringFlag('datacenter', ''),
      stringFlag('http-addr', ''),
    ],
    run,
  }),
  'kv put': command({ usage: '', about: '', flags: [], run }),
  keygen: command({ usage: '', about: '', flags: [], run }),
  'config list': command({ usage: '', about: '', flags: [stringFlag('kind', '')], run }),
  config: group('', ''),
  'snapshot save': command({ usage: '', about: '', flags: [], run }),
  snapshot: group('', ''),
}

const commands: Commands = {
  names: Object.keys(COMMANDS),
  load: async (name) => COMMANDS[name as keyof typeof COMMANDS],
}

suite('shell completion', () => {
  const lookups: unknown[] = []
  const find: Find = async (subject, prefix, flags) => {
    if (subject.from === 'words') return startingWith(subject.words, prefix)
    lookups.push([subject.from === 'agent' ? subject.what : 'files', prefix, flags])
    return [`${prefix}…`]
  }

  for (const [line, expected] of [
    ['consul ', ['config', 'keygen', 'kv', 'snapshot']],
    ['consul k', ['keygen', 'kv']],
    ['consul kv', ['kv']],
    ['consul kv ', ['get', 'put']],
    ['consul kv p', ['put']],
    ['consul nothing ', []],
    ['consul nothing x', []],
    ['consul -v', ['-version']],
    ['consul kv -', ['-help']],
    ['consul kv get -s', ['-separator']],
    ['consul kv get --s', ['--separator']],
    ['consul kv get -keys -d', ['-datacenter']],
    ['consul kv get -separator ', []],
    ['consul config list -kind service-i', ['service-intentions']],
    ['consul config list -kind=service-i', ['-kind=service-intentions']],
    ['consul config list --kind=mes', ['--kind=mesh']],
    ['consul kv put key va', []],
  ] as const) {
    test(line, async () => assert.deepEqual(await complete(line, commands, find), expected))
  }

  for (const [line, what] of [
    ['consul kv get app/', ['keys', 'app/', {}]],
    ['consul kv get -keys app/', ['keys', 'app/', {}]],
    ['consul kv get -http-addr=127.1.2.3:1 -datacenter ', ['datacenters', '', { 'http-addr': '127.1.2.3:1' }]],
    ['consul kv get -datacenter dc2 "my k', ['keys', 'my k', { datacenter: 'dc2' }]],
    ['consul kv get -- -odd', ['keys', '-odd', {}]],
    ['consul snapshot save ba', ['files', 'ba', {}]],
  ] as const) {
    test(`${line}: looks up values`, async () => {
      lookups.length = 0
      assert.deepEqual(await complete(line, commands, find), [`${what[1]}…`])
      assert.deepEqual(lookups, [what])
    })
  }

  test('splits a line like a shell, and escaped words round-trip', () => {
    assert.deepEqual(splitLine(`a  'b c'"d" e\\ f '' g`), { words: ['a', 'b cd', 'e f', ''], word: 'g' })
    assert.deepEqual(splitLine('a "b '), { words: ['a'], word: 'b ' })
    for (const word of ['plain/key-1', 'my key', `it's`, '$HOME`x`', 'größe', 'a;b&c|d>e*?[x]~#!', '\\', '"'])
      assert.deepEqual(splitLine(asShellWord(word)), { words: [], word })
  })
})
