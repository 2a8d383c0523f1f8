import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { test } from 'node:test'
import { seededRandom } from '../../base/random.ts'
import { shellWord } from '../../cli/kv/display.ts'
import { isWindows } from '../../host/process/platform/os.ts'
import {
  commandLine,
  directive,
  isVerbatim,
  parseEnvironmentFile,
  serviceDirectives,
  settingOf,
  splitWords,
  valuesOf,
  withoutSpecifiers,
  withUnitName,
} from './unit-file.ts'
import { withDataDir, withoutDataDir } from './unit-texts.ts'

test('a unit is read with its drop-ins, continued lines and resets', () => {
  const unit = `[Unit]\nUser=nobody\n[Service]\nUser = consul\nEnvironment=A=1\nExecStart=/bin/old`
  const dropIn = `\uFEFF[Service]\r\nExecStart=\r\nExecStart=/bin/consul agent \\\r\n# why\r\n  -server\r\nEnvironment=B=2`
  const directives = serviceDirectives([unit, dropIn])
  assert.equal(settingOf(directives, 'User'), 'consul')
  assert.deepEqual(valuesOf(directives, 'Environment'), ['A=1', 'B=2'])
  assert.deepEqual(valuesOf(directives, 'ExecStart').map(splitWords), [['/bin/consul', 'agent', '-server']])
})

test('a command line is expanded as systemd does it', () => {
  const env = { ARGS: `-bind '{{ GetInterfaceIP "eth0" }}' -ui`, DIR: '/etc/my consul' }
  // biome-ignore lint/suspicious/noTemplateCurlyInString: the syntax of systemd
  const line = '-@/bin/consul name agent $ARGS $MISSING -config-dir=${DIR} $$HOME ${constructor}x'
  const words = ['/bin/consul', 'agent', '-bind', '{{ GetInterfaceIP "eth0" }}', '-ui', '-config-dir=/etc/my consul']
  assert.deepEqual(commandLine(line, env), [...words, '$HOME', 'x'])
  assert.deepEqual(commandLine(':/bin/consul $ARGS', env), ['/bin/consul', '$ARGS'])
})

test('specifiers are resolved only where they are known', () => {
  assert.equal(withUnitName('/etc/%p/%i %%n %H', 'consul@dc2.service'), '/etc/consul/dc2 %%n %H')
  assert.equal(withoutSpecifiers('100%%n'), '100%n')
  assert.equal(withoutSpecifiers('-node=%H'), undefined)
})

test('an environment file has quotes, comments and continued lines', () => {
  const text = `# A=0\r\nA="-x \\"y\\" \\n"\r\n  B='1\n2'\nC=-bind "a b" \\\n-ui  \nD=\n;E=1`
  assert.deepEqual(parseEnvironmentFile(text), { A: '-x "y" \\n', B: '1\n2', C: '-bind "a b" -ui', D: '' })
})

function* randomWords(seed: number): Generator<string> {
  const alphabet = [...'ab /"\'\\$%{}`#;=\n\t\r-:\x01\x85\uFFFE']
  const random = seededRandom(seed)
  for (let round = 0; round < 2_000; round++)
    yield Array.from(random.bytes(round % 12), (byte) => alphabet[byte % alphabet.length]).join('')
}

test('any argument survives a unit file', () => {
  for (const word of randomWords(1)) {
    const directives = serviceDirectives([`[Service]\n${directive('ExecStart', '/bin/x', word, 'last')}\n`])
    const line = withoutSpecifiers(withUnitName(settingOf(directives, 'ExecStart'), 'x.service')) ?? ''
    assert.deepEqual(commandLine(line, { a: 'expanded' }), ['/bin/x', word, 'last'])
  }
})

test('no value adds a line to a unit, or swallows the next', () => {
  for (const word of randomWords(4)) {
    for (const key of ['Environment', 'ReadWritePaths', 'BindPaths', 'WorkingDirectory']) {
      if (key === 'WorkingDirectory' && !isVerbatim(word)) {
        assert.throws(() => directive(key, word), /a unit cannot have/)
        continue
      }
      const line = directive(key, word)
      assert.doesNotMatch(line, /\p{Cc}/u)
      const [[name, value = ''] = [], ...rest] = serviceDirectives([`[Service]\n${line}\nUser=consul\n`])
      assert.deepEqual([name, rest], [key, [['User', 'consul']]])
      const expanded = withoutSpecifiers(value) ?? 'a specifier'
      assert.deepEqual(key === 'WorkingDirectory' ? [expanded] : splitWords(expanded), [word])
    }
  }
  for (const program of ['+/bin/x', '-/bin/x', '!/bin/x']) assert.throws(() => directive('ExecStart', program))
})

test('any word survives a shell command', { skip: isWindows }, () => {
  const words = [...randomWords(5)]
  const input = `printf '%s\\0' ${words.map(shellWord).join(' ')}`
  assert.deepEqual(execFileSync('bash', { input, encoding: 'utf8' }).split('\0').slice(0, -1), words)
})

test('any text can be parsed', () => {
  for (const text of randomWords(2)) {
    assert.ok(commandLine(text, {}).length > 0)
    assert.ok(serviceDirectives([`[Service]\n${text}`]).every(([key]) => !key.includes('\n')))
    assert.ok(Object.values(parseEnvironmentFile(text)).every((value) => typeof value === 'string'))
  }
})

test("the settings file gets any directory, and keeps the operator's lines", () => {
  for (const name of randomWords(3)) {
    const path = `/${name.replaceAll(/[\n\r]/g, '')}`
    const settings = withDataDir('MINE=1', path, false)
    assert.deepEqual(parseEnvironmentFile(settings), { MINE: '1', PROCONSUL_DATA_DIR: path })
    assert.equal(withoutDataDir(settings), 'MINE=1\n')
  }
  assert.equal(withDataDir('PROCONSUL_ARGS=-data-dir=/a\n', '/b', true), 'PROCONSUL_ARGS=-data-dir=/b\n')
  const withFlags = withDataDir('PROCONSUL_ARGS="-data-dir=/a -ui"\n', '/b', true)
  assert.deepEqual(parseEnvironmentFile(withFlags), { PROCONSUL_ARGS: '-ui', PROCONSUL_DATA_DIR: '/b' })
})
