import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { machineId } from './machine-id.ts'

const folder = mkdtempSync(join(tmpdir(), 'proconsul-machine-'))
after(() => rmSync(folder, { recursive: true }))

test('uses the first file that has a unique machine ID', () => {
  const boot = '6f1b4c1e-9c47-4c58-b2b5-0d3a2a1f7e55'
  const idWith = (first: string) => {
    const files = [first, `${boot}\n`].map((text, i) => {
      const path = join(folder, String(i))
      writeFileSync(path, text)
      return path
    })
    return machineId(['/nowhere/at/all', ...files])
  }
  assert.equal(idWith('0123456789ABCDEF0123456789abcdef\n'), '01234567-89ab-cdef-0123-456789abcdef')
  for (const placeholder of [
    'uninitialized\n',
    '',
    'Not Settable',
    '00000000-0000-0000-0000-000000000000',
    'FFFFFFFF-FFFF-FFFF-FFFF-FFFFFFFFFFFF',
    '03000200-0400-0500-0006-000700080009',
  ]) {
    assert.equal(idWith(placeholder), boot, placeholder)
  }
  assert.equal(machineId(['/nowhere/at/all']), undefined)
})
