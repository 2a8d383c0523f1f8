import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from '../../../../test/support/fast-check.ts'
import { batchLine, isBatchFile, programCandidates, scriptFile, shellLine } from './windows-commands.ts'

const CMD = 'D:\\Win\\System32\\cmd.exe'
const ENV = { SystemRoot: 'D:\\Win' }

test('a bare name is looked up in each absolute PATH entry, with each extension of PATHEXT', () => {
  const env = { Path: 'C:\\a;;.;bin;"C:\\b;c"', PathExt: '.EXE;BAT;' }
  assert.deepEqual(programCandidates('up', env), [
    'C:\\a\\up.exe',
    'C:\\a\\up.bat',
    'C:\\b;c\\up.exe',
    'C:\\b;c\\up.bat',
  ])
  assert.deepEqual(programCandidates('up.cmd', env).slice(0, 2), ['C:\\a\\up.cmd', 'C:\\a\\up.cmd.exe'])
  assert.deepEqual(programCandidates('up', {}), [])
})

test('a path is not looked up in PATH, and gets the backslashes that cmd.exe needs', () => {
  const env = { PATH: 'C:\\a', PATHEXT: '.bat' }
  assert.deepEqual(programCandidates('C:/my checks/up', env), ['C:\\my checks\\up.bat'])
  assert.deepEqual(programCandidates('checks.d\\up', env), ['checks.d\\up.bat'])
  assert.equal(programCandidates('C:up', {}).length, 4)
})

test('the shell is cmd.exe unless SHELL names another', () => {
  const script = 'echo "a b" & exit 1'
  assert.deepEqual(shellLine(script, ENV), { program: CMD, args: ['/C', `"${script}"`], verbatim: true })
  assert.deepEqual(shellLine(script, { SHELL: 'C:\\Git\\bash.exe' }), {
    program: 'C:\\Git\\bash.exe',
    args: ['-c', script],
  })
  assert.deepEqual(shellLine(script, { Shell: 'pwsh' }), { program: 'pwsh', args: ['-Command', script] })
  assert.deepEqual(shellLine('x', { SHELL: 'tcc' }), { program: 'tcc', args: ['/C', '"x"'], verbatim: true })
})

test("a script is saved with its shell's extension", () => {
  assert.deepEqual(scriptFile('C:\\t', {}), { path: 'C:\\t\\job.cmd', args: ['C:\\t\\job.cmd'] })
  assert.deepEqual(scriptFile('C:\\t', { SHELL: 'powershell.exe' }).args, ['powershell.exe', '-File', 'C:\\t\\job.ps1'])
  assert.deepEqual(scriptFile('C:\\t', { SHELL: 'bash' }).args, ['bash', 'C:\\t\\job'])
})

test('batch files are recognized in every spelling', () => {
  for (const path of ['a.bat', 'C:\\A.CMD', 'a.bat. .']) assert.ok(isBatchFile(path), path)
  for (const path of ['a.bat.exe', 'bat', 'a.cmd\\b']) assert.ok(!isBatchFile(path), path)
})

test('arguments of a batch file are quoted unless they are plain', () => {
  const { program, args, verbatim } = batchLine(
    'C:\\a b\\up.bat',
    ['-p', 'C:\\x', '', 'a&b', 'a=b', 'C:\\x\\', '"', '5%'],
    ENV,
  )
  assert.deepEqual([program, verbatim], [CMD, true])
  assert.deepEqual(args.slice(0, -1), ['/E:ON', '/V:OFF', '/D', '/S', '/C'])
  assert.equal(args.at(-1), '""C:\\a b\\up.bat" -p C:\\x "" "a&b" "a=b" "C:\\x\\\\" """" "5%%cd:~,%""')
  for (const arg of ['a\nb', 'a\r', '\0']) assert.throws(() => batchLine('a.bat', [arg], ENV), /line breaks/)
})

/** Splits a command line as Microsoft's C runtime does. */
function splitAsC(line: string): string[] {
  const args: string[] = []
  let arg: string | undefined
  let quoted = false
  for (let at = 0; at < line.length; at++) {
    const backslashes = /^\\+(?=")/.exec(line.slice(at))?.[0].length ?? 0
    if (line[at] === ' ' && !quoted) {
      if (arg !== undefined) args.push(arg)
      arg = undefined
      continue
    }
    arg ??= ''
    if (backslashes > 0) {
      arg += '\\'.repeat(backslashes >> 1) + '"'.repeat(backslashes % 2)
      at += backslashes - 1 + (backslashes % 2)
    } else if (line[at] !== '"') arg += line[at]
    else if (quoted && line[at + 1] === '"') arg += line[++at]
    else quoted = !quoted
  }
  return arg === undefined ? args : [...args, arg]
}

test('no argument is syntax to cmd.exe, and each reaches a program unchanged', async () => {
  const argument = fc.string({ unit: fc.constantFrom(...'a \t"\\%&|<>^()!;,=é') })
  const property = fc.property(fc.array(argument), (given) => {
    const line = batchLine('up.bat', given, ENV).args.at(-1)!.slice(1, -1)
    assert.doesNotMatch(line.replaceAll('%%cd:~,%', ''), /%/)
    const expanded = line.replaceAll('%%cd:~,%', '%')
    // To cmd.exe, each quote toggles quoting.
    assert.doesNotMatch(expanded.replace(/"[^"]*"/g, ''), /["%&|<>^()!;,=\t]/)
    assert.deepEqual(splitAsC(expanded), ['up.bat', ...given])
  })
  await fc.assert(property, { seed: 1, numRuns: 1000 })
})
