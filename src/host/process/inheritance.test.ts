/** What a process finds without the help of bin/consul, as the single executable must. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { suite, test } from 'node:test'
import { promisify } from 'node:util'
import type { Inheritance } from './inheritance.ts'

const IMPORT = `import * as m from ${JSON.stringify(import.meta.resolve('./inheritance.ts'))}; m.recordInheritance(process.env, true)`
const PRINT = `${IMPORT}; console.log(JSON.stringify(m.inheritance()))`
const NODE = '"$0" --input-type=module -e'

/** @param line a command for bash, in which `$1` is a script that prints the record */
async function recordOf(line: string, ...more: string[]): Promise<Inheritance> {
  const { stdout } = await promisify(execFile)('bash', ['-c', line, process.execPath, PRINT, ...more])
  const record: Inheritance = JSON.parse(stdout)
  // Bash keeps copies of process substitutions from 63 downwards, and whatever runs the tests may pass higher ones.
  return { ...record, descriptors: record.descriptors.filter((fd) => fd < 60) }
}

suite('inheritance', { skip: process.platform !== 'linux' && 'needs Linux' }, () => {
  const hasTrace = process.arch === 'x64'

  test("holds none of Node's own descriptors and signals", async () => {
    const { ignoredSignals, descriptors } = await recordOf(`${NODE} "$1"`)
    assert.deepEqual(descriptors, [])
    if (hasTrace) assert.deepEqual(ignoredSignals, [])
  })

  test('holds files, pipes and ignored signals, also after execve', async () => {
    const exec = `${IMPORT}; m.keepInheritanceAcrossExec()
      process.execve(process.execPath, ['node', '--input-type=module', '-e', process.argv[1]], process.env)`
    // Descriptors 7 and 8 are the ends of one pipe. The last command keeps the parent alive.
    const line = `trap '' HUP; exec 7< <(:) 8>/dev/fd/7; ${NODE} "$2" "$1" 3>&1 5</dev/null 40< <(:); true`
    const { ignoredSignals, descriptors } = await recordOf(line, exec)
    assert.deepEqual(descriptors, [3, 5, 7, 8, 40])
    if (hasTrace) assert.deepEqual(ignoredSignals, ['SIGHUP'])
  })
})
